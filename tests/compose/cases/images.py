"""The images of the cases. All are busybox, with different defaults."""

import shutil
from collections.abc import Iterator
from pathlib import Path

from diegod.rootfs.busybox import TEMPLATE, build_busybox
from tests.images.packing import flags, pack, run

#: Runs its arguments as a script. As process 1 it exits on SIGTERM, so that stopping is quick.
_START = """\
#!/bin/sh
trap 'exit 143' TERM
sh -c "$*" &
wait $!
"""
_COMMON = ("--config.entrypoint=/start", "--config.env=PATH=/usr/sbin:/usr/bin:/sbin:/bin")
_DEFAULTS = {
    "shell:1": flags("cmd", ["sleep 1000000"]),
    "web:1": [*flags("cmd", ["httpd -f -p 80 -h /www"]), "--config.exposedports=80/tcp"],
    "database:1": [
        *flags("cmd", ["httpd -f -p 5432 -h /data"]),
        "--config.exposedports=5432/tcp",
        "--config.volume=/data",
    ],
}


def archives(directory: Path) -> Iterator[tuple[Path, str]]:
    """Build each image, and yield its archive and its name."""
    root, layout = directory / "root", directory / "layout"
    build_busybox(root, Path(str(shutil.which("busybox"))))
    (root / TEMPLATE).unlink()  # or a cell would write its demo page
    (root / "data").mkdir()
    (root / "www/index.html").write_text("the image's page\n")
    (root / "start").write_text(_START)
    (root / "start").chmod(0o755)
    for image, defaults in _DEFAULTS.items():
        tag = image.partition(":")[0]
        pack(layout, tag, root, *_COMMON, *defaults)
        archive = directory / f"{tag}.tar"
        run("skopeo", "copy", "-q", f"oci:{layout}:{tag}", f"docker-archive:{archive}:{image}")
        yield archive, image
