"""Assembles an image from a task's output, and adds it to the imported images. Blocking."""

from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.builds import oci_layouts
from diegod.cellruntime.builds.layer_packing import pack_layer
from diegod.cellruntime.builds.output_config import output_config
from diegod.cellruntime.builds.untrusted_files import WriteBudget
from diegod.cellruntime.images import image_config, manifest
from diegod.cellruntime.images.image_blobs import ImageBlobs
from diegod.cellruntime.images.kept_images import ImportedImageStore, read_manifest
from diegod.cellruntime.images.manifest import ImageManifest, InvalidImageError
from diegod.models.definitions.built_images import (
    BASE_LAYERS_ANNOTATION,
    DOMAIN_ANNOTATION,
    PACKED_ANNOTATION,
)
from diegod.models.limits import IMPORTED_IMAGE_GIB_MAX
from diegod.v1.definition_pb2 import ImageOutput


@dataclass(frozen=True)
class AssembledImage:
    manifest: ImageManifest
    config: bytes
    is_output_exact: bool = False  # the output directory equals the unpacked last layer


@dataclass(frozen=True)
class ImageAssembly:
    """Assembles one image. Methods raise InvalidImageError, ImageAttemptError or OSError."""

    output: Path
    scratch: Path
    domain: str
    budget: WriteBudget
    store: ImportedImageStore

    def from_files(self, settings: ImageOutput, base: ImageBlobs, app: str) -> AssembledImage:
        path = self.scratch / "layer"
        packed = pack_layer(self.output, path, self.budget)
        config = output_config(base.config, settings, packed.blob.digest, app)
        image = ImageBlobs(config, [*base.layers, (packed.blob, path)])
        annotations = {BASE_LAYERS_ANNOTATION: str(len(base.layers)), PACKED_ANNOTATION: "true"}
        return AssembledImage(self._store(image, annotations), config, packed.is_exact)

    def from_layout(
        self, found: ImageManifest, config: bytes, base: ImageBlobs | None
    ) -> AssembledImage:
        """Assemble the image from an OCI layout.

        `base` is an image with the same first layers, which are then not read from the layout.
        """
        layers = list(base.layers) if base else []
        annotations = {BASE_LAYERS_ANNOTATION: str(len(layers))}
        diff_ids = image_config.diff_ids(config)
        for number in range(len(layers), len(found.layers)):
            path = self.scratch / f"layer-{number}"
            layer = oci_layouts.copy_layer(self.output, found.layers[number], path, self.budget)
            if layer.media_type == manifest.OCI_LAYER and layer.digest != diff_ids[number]:
                raise InvalidImageError(f"layer {layer.digest} does not match the image's config")
            layers.append((layer, path))
        return AssembledImage(self._store(ImageBlobs(config, layers), annotations), config)

    def _store(self, image: ImageBlobs, annotations: dict[str, str]) -> ImageManifest:
        image_config.read(image.config)
        annotations = {DOMAIN_ANNOTATION: self.domain, **annotations}
        document = manifest.write(image.config, [blob for blob, _ in image.layers], annotations)
        found = read_manifest(document)
        if found.size > IMPORTED_IMAGE_GIB_MAX << 30:
            raise InvalidImageError(f"it is larger than {IMPORTED_IMAGE_GIB_MAX} GiB")
        paths = {blob.digest: path for blob, path in image.layers}
        paths[found.config.digest] = self.scratch / "config"
        paths[found.config.digest].write_bytes(image.config)
        with self.store.arriving(found):
            for blob in self.store.missing(found):
                self.budget.check_cancelled()
                self.store.link(blob, paths[blob.digest])
            self.store.finish(document)
        return found
