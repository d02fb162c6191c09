"""Images like the official slim ones, built from Debian and conda-forge packages.

Their configurations are in tests/images/official.py. Their pip, uv, npm and apt use the local
package index.
"""

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.images.official import DEBIAN_RELEASES, NOT_DEBIAN, PATH, official
from tests.images.packing import flags, pack, run, write_file
from tests.push.cache import CACHE, run_once
from tests.push.database_packages import BASE_IMAGE, debian_13
from tests.push.image_parts import (
    INDEX_URL,
    LAYOUT,
    conda_prefix,
    debian_root,
    install_from_conda_forge,
)
from tests.push.language_images import IMAGES, Image

_PIP_VARIABLES = [
    f"PIP_INDEX_URL={INDEX_URL}/pypi",
    f"PIP_TRUSTED_HOST={INDEX_URL.removeprefix('http://')}",
]


def image_source(name: str) -> str:
    """Build an image if the cache lacks it, and return its name for skopeo."""
    assert name in DEBIAN_RELEASES or name.startswith(NOT_DEBIAN), f"record the release of {name}"
    name = name if name.startswith("debian:") else name.partition("-slim")[0]
    if name == BASE_IMAGE:
        debian_13()  # the engines can need more packages than when the image was built
    run_once(_build_image, name, "" if name.startswith("gitea:") else repr(official(name)))
    return f"oci:{LAYOUT}:{name.replace(':', '-')}"


def _build_image(image: str, _recipe: str) -> None:
    name, version = image.split(":")
    tag = f"{name}-{version}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=CACHE) as scratch:
        root = Path(scratch, "root")
        root.mkdir()
        system, variables = _add_files(root, name, version)
        config = flags("env", variables)
        if name == "gitea":
            config.append("--config.user=nobody")
        else:
            config += official(image).apply(root, version.partition("-")[0])
        packed = run("umoci", "ls", "--layout", str(LAYOUT)).split() if LAYOUT.exists() else []
        if system.name not in packed:
            pack(LAYOUT, system.name, system, *flags("env", [f"PATH={PATH}"]))
        run("umoci", "insert", "--image", f"{LAYOUT}:{system.name}", "--tag", tag, str(root), "/")
        run("umoci", "config", "--image", f"{LAYOUT}:{tag}", *config)


def _add_files(root: Path, name: str, version: str) -> Image:
    if name == "nginx":
        _add_nginx(root)
        return debian_root("nginx", "nginx"), []
    if f"{name}:{version}" == BASE_IMAGE:
        return debian_13(), _PIP_VARIABLES
    if name == "gitea":
        shutil.copytree(conda_prefix(f"gitea={version}") / "bin", root / "usr/local/bin")
        return debian_root("git", "git", "git-lfs", "curl"), []
    if name in ("python", "node"):
        add = _add_python if name == "python" else _add_node
        return debian_root("debian"), add(root, version)
    return IMAGES[f"{name}:{version}"](root)


def _add_python(root: Path, version: str) -> list[str]:
    # The official image of 3.10.4 has this pip, which lacks the option --python.
    _install(root, f"python={version}", "pip=22.0" if version == "3.10.4" else "pip")
    for directory in list(root.rglob("__pycache__")):  # the official images have no bytecode
        shutil.rmtree(directory)
    return [*_PIP_VARIABLES, f"UV_DEFAULT_INDEX={INDEX_URL}/pypi"]


def _add_node(root: Path, version: str) -> list[str]:
    _install(root, f"nodejs={version}")
    (root / "etc").mkdir()
    accounts = {"passwd": "node:x:1000:1000::/home/node:/bin/bash\n", "group": "node:x:1000:\n"}
    for file, line in accounts.items():
        (root / "etc" / file).write_text((CACHE / "debian/etc" / file).read_text() + line)
    # A build that extracts Node.js from this image does not get its variables.
    write_file(root, "/usr/local/etc/npmrc", f"registry={INDEX_URL}/npm/\n")
    return [f"NPM_CONFIG_REGISTRY={INDEX_URL}/npm/", "YARN_UNSAFE_HTTP_WHITELIST=*.internal"]


def _add_nginx(root: Path) -> None:
    (root / "var/log/nginx").mkdir(parents=True)
    for name, stream in (("access.log", "stdout"), ("error.log", "stderr")):
        (root / "var/log/nginx" / name).symlink_to(f"/dev/{stream}")


def _install(root: Path, *packages: str) -> None:
    install_from_conda_forge(root / "usr/local", "--relocate-prefix", "/usr/local", *packages)
