"""Decides in which domains a name refers to an imported image. These domains "own" the name."""

from collections.abc import Collection, Iterable, Sequence

from diegod.v1.imported_image_pb2 import ImportedImage


def owners_of(image: ImportedImage, name: str) -> Sequence[str] | None:
    """Return the domains in which `name` refers to this image.

    An empty result means all domains. None means that the image has no record of owners for the
    name.
    """
    return next((each.domains for each in image.owners if each.name == name), None)


def is_for(image: ImportedImage, name: str, domains: Collection[str]) -> bool:
    """Return whether the name resolves to this image in one of these domains."""
    owners = owners_of(image, name)
    return name in image.names and (not owners or any(domain in owners for domain in domains))


def visible_names(image: ImportedImage, domains: Collection[str]) -> list[str]:
    return [name for name in image.names if is_for(image, name, domains)]


def digest_of(images: Iterable[ImportedImage], name: str, domains: Collection[str]) -> str | None:
    """Return the digest of the imported image that has this name in these domains, or None."""
    return next((image.digest for image in images if is_for(image, name, domains)), None)
