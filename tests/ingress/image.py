"""One image with Django, Express, Socket.IO and gRPC, from Debian's and npm's packages."""

import fcntl
import hashlib
import shutil
import tempfile
from pathlib import Path

from tests.images.debian import unpack, with_dependencies
from tests.images.packing import run

APPS = Path(__file__).parent / "apps"
_CACHE = Path(__file__).parents[2] / ".cache" / "packages" / "ingress"
#: For clients on the host, as NODE_PATH.
NODE_MODULES = _CACHE / "node_modules"
_DEBIAN = ("python3-django", "gunicorn", "python3-grpcio", "nodejs")
_NPM = ("express@5", "socket.io@4", "socket.io-client@4")
_UNUSED = ("usr/share/doc", "usr/share/locale", "usr/share/man", "usr/share/perl")
#: The command of each application. All listen on port 8080.
COMMANDS = {
    "django": (
        *("gunicorn", "--chdir", "/app", "--bind", "0.0.0.0:8080", "--threads", "8"),
        *("--limit-request-field_size", "65536", "django_site"),
    ),
    "express": ("node", "/app/express_site.js"),
    "grpc": ("python3", "/app/grpc_site.py"),
}


def archive() -> Path:
    """Return the root file system as a tar file. It is rebuilt when an application changes."""
    sources = [Path(__file__), *sorted(APPS.glob("*_site.*"))]
    digest = hashlib.sha256(b"".join(each.read_bytes() for each in sources)).hexdigest()
    file = _CACHE / f"root-{digest[:16]}.tar"
    _CACHE.mkdir(parents=True, exist_ok=True)
    with (_CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not file.exists():
            for outdated in _CACHE.glob("root-*.tar"):
                outdated.unlink()
            with tempfile.TemporaryDirectory(dir=_CACHE) as scratch:
                _build(Path(scratch) / "root")
                run("tar", "-C", f"{scratch}/root", "-cf", f"{scratch}/root.tar", ".")
                Path(scratch, "root.tar").replace(file)
    return file


def _build(root: Path) -> None:
    unpack(with_dependencies(_DEBIAN), _CACHE, root)
    for directory in _UNUSED:
        shutil.rmtree(root / directory, ignore_errors=True)
    for translation in list(root.glob("usr/lib/python3/dist-packages/django/**/locale/*/")):
        if translation.name != "en":  # the others are a third of the files that each cell unpacks
            shutil.rmtree(translation)
    if not NODE_MODULES.exists():
        run("npm", "install", "--prefix", str(_CACHE), "--ignore-scripts", "--no-audit", *_NPM)
    shutil.copytree(APPS, root / "app")
    shutil.copytree(NODE_MODULES, root / "app" / "node_modules", symlinks=True)
    # A package's own scripts would compile these. Without them, each start takes seconds.
    libraries = [f"/{each.relative_to(root)}" for each in root.glob("usr/lib/python3*")]
    run(
        "chroot",
        str(root),
        "python3",
        "-m",
        "compileall",
        "-q",
        "-x",
        "lib2to3|locale/",
        *libraries,
    )
