"""An image like quay.io/buildah/stable, with only the programs that a build may rely on."""

import os
import re
import shutil
from pathlib import Path

from tests.images.packing import pack, run

_PROGRAMS = (
    *("bash", "grep", "cp", "cut", "head", "ln", "mkdir", "mv", "rm"),
    *("sha256sum", "sort", "tee", "tr", "wc"),
)
_HELPERS = "usr/lib/podman"
_FILES = {
    "etc/passwd": "root:x:0:0:root:/root:/bin/bash\n",
    "etc/group": "root:x:0:\n",
    "etc/subuid": "build:1:999\nbuild:1001:64535\n",
    "etc/subgid": "build:1:999\nbuild:1001:64535\n",
    "etc/containers/policy.json": '{"default": [{"type": "insecureAcceptAnything"}]}',
    "etc/containers/storage.conf": (
        '[storage]\ndriver = "overlay"\n'
        'runroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n'
        '[storage.options.overlay]\nmount_program = "/usr/bin/fuse-overlayfs"\n'
    ),
}


def make(layout: Path, tag: str, scratch: Path) -> None:
    """Build the image from PATH, so that `make test SUITE=programs` covers other versions."""
    root = scratch / f"buildah-{tag}"
    for directory in ("bin", "etc/containers", "root", "run", "tmp", "var/tmp"):
        (root / directory).mkdir(parents=True)
    for name in ("buildah", *_PROGRAMS):
        _copy_program(Path(str(shutil.which(name))), root)
    # Recent versions require netavark, although a build with chroot isolation does not run it.
    if netavark := shutil.which("netavark", path=f"{os.environ['PATH']}:/{_HELPERS}"):
        (root / _HELPERS).mkdir(parents=True)
        shutil.copy(netavark, root / _HELPERS)
    for path, text in _FILES.items():
        (root / path).write_text(text)
    pack(layout, tag, root, "--config.volume=/var/lib/containers")


def _copy_program(program: Path, root: Path) -> None:
    real = program.resolve()
    for file in (str(real), *re.findall(r"(/\S+) \(0x", run("ldd", str(real)))):
        (root / file[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, root / file[1:])
    if not (link := root / "bin" / program.name).exists():
        link.symlink_to(real)
