"""The owners of an imported image's names: the domains in which each name refers to it. Pure."""

from collections.abc import Collection, Iterable, Sequence

from diegod.v1.imported_image_pb2 import ImportedImage


def owners_of(image: ImportedImage, name: str) -> Sequence[str] | None:
    """Return the domains that own the name: empty if it is for all, None if nothing is recorded."""
    return next((each.domains for each in image.owners if each.name == name), None)


def is_for(image: ImportedImage, name: str, domains: Collection[str]) -> bool:
    """Return whether the name resolves to this image in one of these domains."""
    owners = owners_of(image, name)
    return name in image.names and (not owners or any(domain in owners for domain in domains))


def visible_names(image: ImportedImage, domains: Collection[str]) -> list[str]:
    return [name for name in image.names if is_for(image, name, domains)]


def digest_of(images: Iterable[ImportedImage], name: str, domains: Collection[str]) -> str | None:
    """Return the digest that the name resolves to in these domains, or None if not imported."""
    return next((image.digest for image in images if is_for(image, name, domains)), None)
