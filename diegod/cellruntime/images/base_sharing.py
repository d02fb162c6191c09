"""Lets built images share the unpacked files of their base image.

The base is cloned with hard links, and only the other layers are unpacked over the clone. umoci
replaces a file instead of writing to it, so the base does not change.
"""

import json
from collections.abc import Sequence
from pathlib import Path

from diegod.cellruntime.images import manifest, tools, umoci
from diegod.cellruntime.images.manifest import Blob
from diegod.world.coreutils import without_uutils


async def clone(base: Path, rootfs: Path) -> bool:
    """Return False on failure, for example if a file has too many links. `rootfs` may remain."""
    if not (cp := without_uutils("cp")):
        return False
    argv = [cp, "--archive", "--link", "--no-target-directory", str(base), str(rootfs)]
    return not (await tools.run(argv, tools.Bounds(rootfs.parent, 1 << 20, 0))).status


def write_partial_layout(
    layout: Path, blobs: Path, layers: Sequence[Blob], diff_ids: Sequence[str]
) -> tuple[str, bytes]:
    """Write a layout of an image with only these layers. Return its digest and its config."""
    rootfs = {"type": "layers", "diff_ids": list(diff_ids)}
    config = json.dumps({"os": "linux", "rootfs": rootfs}).encode()
    document = manifest.write(config, layers)
    layout.mkdir()
    umoci.write_layout(layout, document)
    (layout / "blobs/sha256").mkdir()
    for each in (config, document):
        (layout / "blobs" / manifest.digest_of(each).replace(":", "/")).write_bytes(each)
    for name in {layer.digest.replace(":", "/") for layer in layers}:
        (layout / "blobs" / name).symlink_to(blobs / name)
    return manifest.digest_of(document), config
