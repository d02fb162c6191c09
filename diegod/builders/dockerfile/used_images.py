"""Finds the images that a Dockerfile uses, so that the cell can pull them for the build. Pure."""

from collections.abc import Iterator, Mapping, Sequence

from diegod.builders.dockerfile.stages import ImageUse, Stage, needed_stages, parse_stages
from diegod.contracts.builder import BuildError
from diegod.models import limits
from diegod.models.definitions.image_reference import registry_image
from diegod.models.validation.field_rules import shortened


def used_images(path: str, text: str, arguments: Mapping[str, str], arch: str) -> list[ImageUse]:
    """Return the images of the last stage and of the stages that it needs. Raises BuildError."""
    stages = parse_stages(path, text, arguments, arch)
    if not stages:
        raise BuildError(f"{path} has no FROM instruction. Start it with FROM IMAGE")
    uses = sorted(_external_uses(stages), key=lambda use: use.line)
    for use in uses:
        if registry_image(use.rootfs) is None:
            has_variables = "$" in use.written
            fix = f"check the ARG values in {shortened(use.written)!r}"
            raise BuildError(
                f"{path}:{use.line}: {shortened(use.name)!r} is neither a stage nor an image name: "
                f"{fix if has_variables else 'use [HOST/]NAME[:TAG], with NAME in lower case'}"
            )
    if len({use.name for use in uses}) > limits.DOCKERFILE_IMAGES_MAX:
        raise BuildError(f"{path} uses more than {limits.DOCKERFILE_IMAGES_MAX} images")
    return uses


def _external_uses(stages: Sequence[Stage]) -> Iterator[ImageUse]:
    for stage in needed_stages(stages):
        for use, earlier in stage.references.items():
            if not earlier and use.name != "scratch":
                yield use
