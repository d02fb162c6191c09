"""Reads and verifies an OCI image layout that a container wrote. Blocking."""

import os
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.builds.untrusted_files import (
    WriteBudget,
    open_file,
    read_exactly,
)
from diegod.cellruntime.images import image_config, manifest
from diegod.cellruntime.images.kept_images import BlobWriter
from diegod.cellruntime.images.layer_merging import open_directory
from diegod.cellruntime.images.manifest import Blob, ImageIndex, ImageManifest, InvalidImageError
from diegod.cellruntime.images.sources import LAYER_TYPES, layer_type

_NESTED_INDEXES_MAX = 4


def read_image(layout: Path) -> tuple[ImageManifest, bytes]:
    """Return the manifest and the config of the layout's only image. Raises InvalidImageError."""
    found = manifest.read(_read(layout, "index.json"))
    for _ in range(_NESTED_INDEXES_MAX):
        if isinstance(found, ImageIndex):
            digests = {*found.manifests.values(), *found.unlabelled}
            if len(digests) != 1:
                raise InvalidImageError(f"the OCI layout must have one image, not {len(digests)}")
            found = manifest.read(_document(layout, digests.pop()))
    if isinstance(found, ImageIndex) or found.config.media_type not in manifest.CONFIG_TYPES:
        raise InvalidImageError("the OCI layout does not contain a container image")
    for layer in found.layers:
        if layer.media_type not in LAYER_TYPES:
            raise InvalidImageError(f"a layer has the unsupported type {layer.media_type[:100]!r}")
    config = _document(layout, found.config.digest)
    if len(image_config.diff_ids(config)) != len(found.layers):
        raise InvalidImageError("its config and its manifest have different numbers of layers")
    return found, config


def copy_layer(layout: Path, layer: Blob, target: Path, budget: WriteBudget) -> Blob:
    """Verify a layer while copying it. Return it with the media type of its real compression."""
    writer = BlobWriter(layer, target.with_suffix(".new"), target)
    try:
        with _open(layout, _blob_path(layer.digest)) as file:
            for piece in read_exactly(file, os.fstat(file).st_size, budget):
                writer.add(piece)
        writer.finish()
    finally:
        writer.give_up()
    return replace(layer, media_type=layer_type(target))


def _document(layout: Path, digest: str) -> bytes:
    document = _read(layout, _blob_path(digest))
    if manifest.digest_of(document) != digest:
        raise InvalidImageError(f"blob {digest} does not match its digest, or is too large")
    return document


def _read(layout: Path, path: str) -> bytes:
    with _open(layout, path) as file:
        return os.read(file, manifest.DOCUMENT_BYTES_MAX + 1)


def _blob_path(digest: str) -> str:
    return f"blobs/{digest.replace(':', '/')}"


@contextmanager
def _open(layout: Path, path: str) -> Iterator[int]:
    *directories, name = path.split("/")
    with ExitStack() as stack:
        parent = stack.enter_context(open_directory(layout))
        try:
            for each in directories:
                parent = stack.enter_context(open_directory(each, parent))
            is_file = stat.S_ISREG(os.lstat(name, dir_fd=parent).st_mode)
        except (FileNotFoundError, NotADirectoryError):
            is_file = False
        if not is_file:
            raise InvalidImageError(f"the OCI layout has no regular file {path}")
        yield stack.enter_context(open_file(name, parent))
