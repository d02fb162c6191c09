"""A Django app for gunicorn. With BUG = True, it is slower, and a third of its orders fail."""

import os
import signal
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

BUG = False

settings.configure(
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    LOGGING={
        "version": 1,
        "handlers": {"console": {"class": "logging.StreamHandler"}},
        "loggers": {"django.request": {"handlers": ["console"]}},
    },
)


def order(request, number):
    time.sleep((0.4 if BUG else 0.08) * (3 if number % 10 == 0 else 1))
    return HttpResponse(12 // (number % 3 if BUG else 1))


urlpatterns = [
    path("", lambda request: HttpResponse()),
    path("orders/<int:number>", order),
    path("kill", lambda request: HttpResponse(os.kill(os.getppid(), signal.SIGKILL))),
]
application = get_wsgi_application()
