"""A Redis image that behaves like the official one.

Its entry point is a script that switches to the redis user, and treats arguments that start with a
dash as server options. Its data is in a declared volume.
"""

import os
from pathlib import Path

from tests.images.debian import add_user, unpack
from tests.images.official import official
from tests.images.packing import flags, pack

UID = 999
#: The compiled-in default of the official image: remote clients need no password.
OPEN_TO_OTHERS = ("--protected-mode", "no")

PACKAGES = (
    "redis-server", "redis-tools", "gosu", "libatomic1", "libcap2", "libgcc-s1", "libgcrypt20",
    "libgpg-error0", "libjemalloc2", "liblz4-1", "liblzf1", "liblzma5", "libssl3", "libstdc++6",
    "libsystemd0", "libzstd1",
)  # fmt: skip


def make(layout: Path, tag: str, cache: Path, scratch: Path) -> None:
    root = scratch / f"redis-{tag}"
    unpack(PACKAGES, cache, root)
    add_user(root, "redis", UID, "/home/redis")
    config = official("redis").apply(root, "7")
    os.chown(root / "data", UID, UID)
    pack(layout, tag, root, *config, *flags("cmd", OPEN_TO_OTHERS))
