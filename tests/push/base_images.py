"""Images with the layout of the official slim ones, built from Debian and conda-forge packages.

Their pip, uv, npm and apt are configured for the local package index.
"""

import platform
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.images import postgres
from tests.images.packing import flags, pack, run
from tests.push.cache import CACHE, run_once

INDEX_URL = "http://index.packages.internal:8080"
NAMES = ("python:3.13", "python:3.12", "node:24", "node:22", "nginx:stable", "postgres:15")
_LAYOUT = CACHE / "images"
_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_UNUSED = ("share/doc", "share/man", "share/locale", "share/info")


def image_source(name: str) -> str:
    """Build one of `NAMES` if the cache lacks it, and return its name for skopeo."""
    run_once(_bootstrap_debian)
    run_once(_build_image, *name.split(":"))
    return f"oci:{_LAYOUT}:{name.replace(':', '-')}"


def _bootstrap_debian() -> None:
    _bootstrap(CACHE / "debian")
    pack(_LAYOUT, "debian", CACHE / "debian", *flags("env", [_PATH]))


def _bootstrap(root: Path, *packages: str) -> None:
    if shutil.which("mmdebstrap") is None:
        print(run("sh", str(Path(__file__).parents[2] / "tools/apt.sh"), "mmdebstrap"))
    shutil.rmtree(root, ignore_errors=True)
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[0]
    run(
        *("mmdebstrap", "--variant=apt", f"--include={','.join(('netbase', 'tzdata', *packages))}"),
        *(f"--dpkgopt=path-exclude=/usr/{directory}/*" for directory in _UNUSED),
        *(platform.freedesktop_os_release()["VERSION_CODENAME"], str(root), mirror),
    )
    (root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] {INDEX_URL}/apt ./\n")
    shutil.rmtree(root / "dev")
    (root / "dev").mkdir()


def _build_image(name: str, version: str) -> None:
    tag = f"{name}-{version}"
    with TemporaryDirectory(dir=CACHE) as scratch:
        root = Path(scratch, "root")
        if name == "postgres":
            postgres.make(_LAYOUT, tag, CACHE.parent / "packages", Path(scratch))
        elif name == "nginx":
            pack(_LAYOUT, tag, root, *_add_nginx(root))
        else:
            config = (_add_python if name == "python" else _add_node)(root, version)
            run("umoci", "insert", "--image", f"{_LAYOUT}:debian", "--tag", tag, str(root), "/")
            run("umoci", "config", "--image", f"{_LAYOUT}:{tag}", *config)


def _add_python(root: Path, version: str) -> list[str]:
    _install_from_conda_forge(root, f"python={version}", "pip")
    for directory in list(root.rglob("__pycache__")):  # the official images have no bytecode
        shutil.rmtree(directory)
    variables = [
        f"PIP_INDEX_URL={INDEX_URL}/pypi",
        f"PIP_TRUSTED_HOST={INDEX_URL.removeprefix('http://')}",
        f"UV_DEFAULT_INDEX={INDEX_URL}/pypi",
    ]
    return [*flags("env", variables), "--config.cmd=python3"]


def _add_node(root: Path, version: str) -> list[str]:
    _install_from_conda_forge(root, f"nodejs={version}")
    (root / "etc").mkdir()
    accounts = {"passwd": "node:x:1000:1000::/home/node:/bin/bash\n", "group": "node:x:1000:\n"}
    for file, line in accounts.items():
        (root / "etc" / file).write_text((CACHE / "debian/etc" / file).read_text() + line)
    variables = [
        f"NPM_CONFIG_REGISTRY={INDEX_URL}/npm/",
        "YARN_UNSAFE_HTTP_WHITELIST=*.internal",
    ]
    entrypoint = _add_entrypoint(root, "/usr/local/bin/docker-entrypoint.sh")
    return [*flags("env", variables), entrypoint, "--config.cmd=node"]


def _add_nginx(root: Path) -> list[str]:
    _bootstrap(root, "nginx")
    for name, stream in (("access.log", "stdout"), ("error.log", "stderr")):
        (root / "var/log/nginx" / name).unlink(missing_ok=True)
        (root / "var/log/nginx" / name).symlink_to(f"/dev/{stream}")
    return [
        _add_entrypoint(root, "/docker-entrypoint.sh"),
        *flags("cmd", ["nginx", "-g", "daemon off;"]),
        *flags("env", [_PATH]),
        "--config.exposedports=80/tcp",
        "--config.stopsignal=SIGQUIT",
    ]


def _add_entrypoint(root: Path, path: str) -> str:
    (root / path[1:]).write_text('#!/bin/sh\nexec "$@"\n')
    (root / path[1:]).chmod(0o755)
    return f"--config.entrypoint={path}"


def _install_from_conda_forge(root: Path, *packages: str) -> None:
    prefix = root / "usr/local"
    run(
        *("micromamba", "create", "--quiet", "--yes", "--no-pyc", "--always-copy"),
        *("--root-prefix", str(CACHE / "mamba"), "--prefix", str(prefix)),
        *("--relocate-prefix", "/usr/local", "--override-channels", "--channel", "conda-forge"),
        *packages,
    )
    for directory in (*_UNUSED, "conda-meta", "include", "share/terminfo"):
        shutil.rmtree(prefix / directory, ignore_errors=True)
