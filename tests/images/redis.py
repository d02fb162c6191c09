"""redis as its official image has it: an entry point that is a script, which drops to its user and
takes words that begin with a dash for options; its data in a declared volume."""

import os
from pathlib import Path

from tests.images.debian import unpack
from tests.images.packing import flags, pack

UID = 101  # of redis, in the passwd that `unpack` writes
#: What an official server is compiled with: others may ask it without a password.
OPEN_TO_OTHERS = ("--protected-mode", "no")

PACKAGES = (
    "redis-server", "redis-tools", "gosu", "libatomic1", "libcap2", "libgcc-s1", "libgcrypt20",
    "libgpg-error0", "libjemalloc2", "liblz4-1", "liblzf1", "liblzma5", "libssl3", "libstdc++6",
    "libsystemd0", "libzstd1",
)  # fmt: skip
_ENTRY = """\
#!/bin/sh
set -e
if [ "${1#-}" != "$1" ]; then
    set -- redis-server "$@"
fi
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
    find . \\! -user redis -exec chown redis '{}' +
    exec gosu redis "$0" "$@"
fi
echo "entry point: $(id -un): $*"
exec "$@"
"""


def make(layout: Path, tag: str, cache: Path, scratch: Path) -> None:
    root = scratch / f"redis-{tag}"
    unpack(PACKAGES, cache, root)
    entry = root / "usr/local/bin/docker-entrypoint.sh"
    entry.parent.mkdir(parents=True, exist_ok=True)
    entry.write_text(_ENTRY)
    entry.chmod(0o755)
    (root / "data").mkdir()
    os.chown(root / "data", UID, UID)
    pack(
        layout,
        tag,
        root,
        "--config.entrypoint=docker-entrypoint.sh",
        *flags("cmd", ["redis-server", *OPEN_TO_OTHERS]),
        "--config.exposedports=6379/tcp",
        "--config.volume=/data",
        "--config.workingdir=/data",
    )
