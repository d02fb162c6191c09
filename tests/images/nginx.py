"""An nginx image that behaves like the official one.

Its entry point is a script, it logs to /dev/stdout, its workers run as another user, and its stop
signal is QUIT.
"""

import os
from pathlib import Path

from tests.images.debian import unpack
from tests.images.official import official
from tests.images.packing import pack

PACKAGES = (
    "nginx", "nginx-common", "libcrypt1", "libpcre2-8-0", "libssl3", "zlib1g",
)  # fmt: skip
_SITE = "server {{ listen 80; root /var/www/html; location / {{ return 200 '{page}\\n'; }} }}\n"
#: The command that a container of this image runs.
COMMAND = ("/docker-entrypoint.sh", "nginx", "-g", "daemon off;")


def make(layout: Path, tag: str, cache: Path, scratch: Path, page: str = "nginx") -> None:
    root = scratch / f"nginx-{tag}"
    unpack(PACKAGES, cache, root)
    for folder in ("var/log/nginx", "var/lib/nginx", "var/www/html", "etc/nginx/sites-enabled"):
        (root / folder).mkdir(parents=True, exist_ok=True)
    for name, stream in (("access.log", "stdout"), ("error.log", "stderr")):
        os.symlink(f"/dev/{stream}", root / "var/log/nginx" / name)
    (root / "etc/nginx/sites-enabled/default").unlink(missing_ok=True)
    (root / "etc/nginx/sites-enabled/default").write_text(_SITE.format(page=page))
    pack(layout, tag, root, *official("nginx").apply(root, tag))
