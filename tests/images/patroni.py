"""The image of the Patroni example, built from its Dockerfile on a minimal Debian 12."""

import hashlib
import shutil
from pathlib import Path

from tests.images.packing import pack, run
from tests.repo.tree import ROOT

_CONTEXT = ROOT / "docs/examples/clustered/patroni"


def make(layout: Path, tag: str, cache: Path, scratch: Path) -> None:
    digest = hashlib.sha256((_CONTEXT / "Dockerfile").read_bytes()).hexdigest()[:16]
    archive = cache / f"patroni-{digest}.tar"
    if not archive.exists():
        cache.mkdir(parents=True, exist_ok=True)
        partial = archive.with_suffix(".partial")
        _build(partial, scratch)
        partial.rename(archive)
    run("skopeo", "copy", "-q", f"oci-archive:{archive}", f"oci:{layout}:{tag}")


def _build(archive: Path, scratch: Path) -> None:
    """Chroot isolation adds no rules to the host's firewall."""
    buildah = ("buildah", "--storage-driver=vfs", f"--root={scratch}/graph")
    buildah += (f"--runroot={scratch}/run",)
    # buildah would derive the image's name from its path, and a random path can be an invalid name.
    stored = f"containers-storage:[vfs@{scratch}/graph+{scratch}/run]localhost/base"
    run("skopeo", "copy", "-q", _base_image(scratch), stored)
    run(
        *(*buildah, "build", "--isolation=chroot", "--pull-never", "--from=localhost/base"),
        *("--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024", "--tag=patroni", str(_CONTEXT)),
    )
    run(*buildah, "push", "localhost/patroni", f"oci-archive:{archive}")


def _base_image(scratch: Path) -> str:
    """Build a substitute for debian:12-slim that uses the host's mirror."""
    if shutil.which("mmdebstrap") is None:
        print(run("sh", str(ROOT / "tools/apt.sh"), "mmdebstrap"))
    root = scratch / "debian"
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[0]
    run("mmdebstrap", "--variant=apt", "bookworm", str(root), mirror)
    # As in the official image, packages do not start their services.
    (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
    (root / "usr/sbin/policy-rc.d").chmod(0o755)
    shutil.rmtree(root / "dev")
    (root / "dev").mkdir()
    pack(scratch / "base", "debian", root)
    return f"oci:{scratch}/base:debian"
