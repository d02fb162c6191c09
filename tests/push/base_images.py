"""Images with the layout of the official slim ones, built from Debian and conda-forge packages.

Their pip, uv, npm and apt are configured for the local package index.
"""

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.images.packing import flags, pack, run
from tests.push.cache import CACHE, run_once
from tests.push.database_packages import BASE_IMAGE, debian_13
from tests.push.image_parts import (
    INDEX_URL,
    LAYOUT,
    PATH,
    add_entrypoint,
    conda_prefix,
    debian_root,
    install_from_conda_forge,
    write_file,
)
from tests.push.language_images import IMAGES

#: A new value rebuilds a cached image.
_REVISIONS = {"eclipse-temurin:21-jre": ("2",), "php:8.2-apache": ("2",), BASE_IMAGE: ("2",)}
_PIP_VARIABLES = [
    f"PIP_INDEX_URL={INDEX_URL}/pypi",
    f"PIP_TRUSTED_HOST={INDEX_URL.removeprefix('http://')}",
]
#: Every test cluster has these. `PushCluster.add_images` adds others.
NAMES = (
    "python:3.13",
    "python:3.12",
    "node:24",
    "node:22",
    "nginx:stable",
    BASE_IMAGE,
)


def image_source(name: str) -> str:
    """Build an image if the cache lacks it, and return its name for skopeo."""
    name = name.removesuffix("-slim") if name.startswith("node:") else name
    if name == BASE_IMAGE:
        debian_13()  # the engines can need more packages than when the image was built
    run_once(_build_image, *name.split(":"), *_REVISIONS.get(name, ()))
    return f"oci:{LAYOUT}:{name.replace(':', '-')}"


def _build_image(name: str, version: str, *revision: str) -> None:
    tag = f"{name}-{version}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=CACHE) as scratch:
        root = Path(scratch, "root")
        root.mkdir()
        if name == "nginx":
            system, config = debian_root("nginx", "nginx"), _add_nginx(root)
        elif f"{name}:{version}" == BASE_IMAGE:
            system, config = debian_13(), ["--config.cmd=bash", *flags("env", _PIP_VARIABLES)]
        elif name == "gitea":
            system, config = debian_root("git", "git", "git-lfs", "curl"), ["--config.user=nobody"]
            shutil.copytree(conda_prefix(f"gitea={version}") / "bin", root / "usr/local/bin")
        elif name in ("python", "node"):
            system = debian_root("debian")
            config = (_add_python if name == "python" else _add_node)(root, version)
        else:
            system, variables = IMAGES[f"{name}:{version}"](root)
            config = flags("env", variables)
            config += ["--config.stopsignal=SIGWINCH"] if name == "php" else []
        packed = run("umoci", "ls", "--layout", str(LAYOUT)).split() if LAYOUT.exists() else []
        if system.name not in packed:
            pack(LAYOUT, system.name, system, *flags("env", [f"PATH={PATH}"]))
        run("umoci", "insert", "--image", f"{LAYOUT}:{system.name}", "--tag", tag, str(root), "/")
        run("umoci", "config", "--image", f"{LAYOUT}:{tag}", *config)


def _add_python(root: Path, version: str) -> list[str]:
    # The official image of 3.10.4 has this pip, which lacks the option --python.
    _install(root, f"python={version}", "pip=22.0" if version == "3.10.4" else "pip")
    for directory in list(root.rglob("__pycache__")):  # the official images have no bytecode
        shutil.rmtree(directory)
    variables = [*_PIP_VARIABLES, f"UV_DEFAULT_INDEX={INDEX_URL}/pypi"]
    return [*flags("env", variables), "--config.cmd=python3"]


def _add_node(root: Path, version: str) -> list[str]:
    _install(root, f"nodejs={version}")
    (root / "etc").mkdir()
    accounts = {"passwd": "node:x:1000:1000::/home/node:/bin/bash\n", "group": "node:x:1000:\n"}
    for file, line in accounts.items():
        (root / "etc" / file).write_text((CACHE / "debian/etc" / file).read_text() + line)
    # A build that extracts Node.js from this image does not get its variables.
    write_file(root, "/usr/local/etc/npmrc", f"registry={INDEX_URL}/npm/\n")
    variables = [
        f"NPM_CONFIG_REGISTRY={INDEX_URL}/npm/",
        "YARN_UNSAFE_HTTP_WHITELIST=*.internal",
    ]
    entrypoint = add_entrypoint(root, "/usr/local/bin/docker-entrypoint.sh")
    return [*flags("env", variables), entrypoint, "--config.cmd=node"]


def _add_nginx(root: Path) -> list[str]:
    (root / "var/log/nginx").mkdir(parents=True)
    for name, stream in (("access.log", "stdout"), ("error.log", "stderr")):
        (root / "var/log/nginx" / name).symlink_to(f"/dev/{stream}")
    return [
        add_entrypoint(root, "/docker-entrypoint.sh"),
        *flags("cmd", ["nginx", "-g", "daemon off;"]),
        "--config.exposedports=80/tcp",
        "--config.stopsignal=SIGQUIT",
    ]


def _install(root: Path, *packages: str) -> None:
    install_from_conda_forge(root / "usr/local", "--relocate-prefix", "/usr/local", *packages)
