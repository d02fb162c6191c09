"""A Django site in one file, with the settings of a production site. gunicorn serves it."""

import os
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.urls import path, re_path

settings.configure(
    ALLOWED_HOSTS=os.environ.get("ALLOWED_HOSTS", "*").split(","),
    SECRET_KEY="only for tests",
    ROOT_URLCONF=__name__,
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        "django.middleware.common.CommonMiddleware",
    ],
    APPEND_SLASH=False,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
    SECURE_SSL_REDIRECT="FORCE_SSL" in os.environ,
    USE_X_FORWARDED_HOST=True,
    DATA_UPLOAD_MAX_MEMORY_SIZE=None,
)


def describe(request):
    return JsonResponse(
        {
            "index": int(os.environ["CF_INSTANCE_INDEX"]),
            "version": os.environ.get("VERSION", "1"),
            "method": request.method,
            "url": request.build_absolute_uri(),
            "path": request.get_full_path(),
            "headers": {name.lower(): value for name, value in request.headers.items()},
            "body_bytes": len(request.body),
        }
    )


def slow(request):
    time.sleep(float(request.GET["s"]))
    return describe(request)


def page(request):
    return HttpResponse("<p>A paragraph.</p>\n" * 1000)


def status(request, code):
    return HttpResponse("from Django", status=code)


urlpatterns = [
    path("slow", slow),
    path("page", page),
    path("status/<int:code>", status),
    re_path("", describe),
]
application = get_wsgi_application()
