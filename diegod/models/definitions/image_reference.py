"""Parses and validates the image references in a definition's `rootfs`.

    docker://[HOST[:PORT]/]PATH[:TAG][@sha256:DIGEST]     from a registry; short names as in Docker
    oci:DIR[:TAG]  oci-archive:FILE  docker-archive:FILE  from a path on the cell

`cellruntime.images` pulls the images.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from diegod.models.errors import Problem

DOCKER = "docker"
#: The schemes of images that a cell reads from its local files.
FILE_SCHEMES = ("oci", "oci-archive", "docker-archive")
SCHEMES = (DOCKER, *FILE_SCHEMES)

DEFAULT_HOST = "docker.io"
DEFAULT_TAG = "latest"
_OFFICIAL = "library/"
_ALIASES = ("index.docker.io", "registry-1.docker.io")

_HOST = re.compile(
    r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::[0-9]{1,5})?"
)
_PATH = re.compile(
    r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*)*"
)
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_NAME_CHARS_MAX = 255  # of a host, and of a path


@dataclass(frozen=True)
class RegistryImage:
    """A parsed registry reference. `host` and `path` are expanded: docker.io, library/nginx."""

    host: str
    path: str
    tag: str = ""  # empty: none was given
    digest: str = ""  # sha256:…; it takes precedence over the tag

    @property
    def name(self) -> str:
        return f"{self.host}/{self.path}"

    def __str__(self) -> str:
        """Format the reference for a registry client.

        If the reference has a digest, the tag is omitted. The tag would have no effect, and some
        clients reject a reference with both a tag and a digest.
        """
        if self.digest:
            return f"{self.name}@{self.digest}"
        return f"{self.name}:{self.tag or DEFAULT_TAG}"


def scheme_of(rootfs: str) -> str:
    return rootfs.partition(":")[0]


def is_image(rootfs: str) -> bool:
    """Return whether the rootfs is an image, which a cell must pull or unpack first."""
    return ":" in rootfs and scheme_of(rootfs) in SCHEMES


def registry_image(rootfs: str) -> RegistryImage | None:
    """Parse a `docker://…` reference. Return None if the rootfs is not a valid one."""
    scheme, _, rest = rootfs.partition("://")
    if scheme != DOCKER:
        return None
    rest, at, digest = rest.partition("@")
    if at and not _DIGEST.fullmatch(digest):
        return None
    first, slash, others = rest.partition("/")
    has_host = bool(slash) and (first == "localhost" or "." in first or ":" in first)
    host, path = (first, others) if has_host else (DEFAULT_HOST, rest)
    path, colon, tag = path.partition(":")
    if colon and not _TAG.fullmatch(tag):
        return None
    if not _HOST.fullmatch(host) or not _PATH.fullmatch(path):
        return None
    if max(len(host), len(path)) > _NAME_CHARS_MAX:
        return None
    if host in (DEFAULT_HOST, "index.docker.io"):
        host, path = DEFAULT_HOST, path if "/" in path else _OFFICIAL + path
    return RegistryImage(host, path, tag, digest)


def registry_host(name: str) -> str:
    """Return HOST[:PORT] for a registry's name or URL. Docker Hub's aliases become docker.io."""
    host = name.removeprefix("https://").removeprefix("http://").partition("/")[0].lower()
    return DEFAULT_HOST if host in _ALIASES else host


def is_registry_host(host: str) -> bool:
    return _HOST.fullmatch(host) is not None


def full_name(name: str) -> str:
    """Expand an image name to HOST/PATH:TAG. Return "" if it is invalid or has a digest."""
    image = registry_image(f"{DOCKER}://{name}")
    return "" if image is None or image.digest else str(image)


def is_digest(text: str) -> bool:
    return _DIGEST.fullmatch(text) is not None


def without_digest(rootfs: str) -> str:
    return rootfs.partition("@")[0]


def with_digest(rootfs: str, digest: str) -> str:
    """Pin a reference to a digest, and retain the name as the user wrote it."""
    return f"{without_digest(rootfs)}@{digest}"


def needs_resolving(rootfs: str) -> bool:
    """Return whether this is a registry reference without a digest, whose image can change."""
    image = registry_image(rootfs)
    return image is not None and not image.digest


def is_same_image(stored: str, requested: str) -> bool:
    """Return whether `stored` equals `requested`, or is `requested` pinned to a digest.

    If `requested` has a digest, `stored` must have the same digest.
    """
    if stored == requested:
        return True
    one, other = registry_image(stored), registry_image(requested)
    if one is None or other is None or other.digest:
        return one is not None and one == other
    tag = other.tag or DEFAULT_TAG
    return replace(one, digest="", tag=one.tag or DEFAULT_TAG) == replace(other, tag=tag)


def from_flag(reference: str) -> str:
    """Convert `--image REFERENCE` to a rootfs: `nginx` becomes `docker://nginx`.

    A reference that is already a rootfs is returned unchanged.
    """
    is_rootfs = scheme_of(reference) in (*SCHEMES, "preloaded", "dir") and ":" in reference
    if is_rootfs and not _is_short_name(reference):
        return reference
    return f"{DOCKER}://{reference}"


def _is_short_name(reference: str) -> bool:
    """Return whether the reference is an image's NAME:TAG whose name equals a rootfs scheme.

    Examples are `docker:27` and `dir:1`. In a rootfs, a slash follows the colon.
    """
    scheme, _, rest = reference.partition(":")
    return scheme in (DOCKER, *FILE_SCHEMES, "dir") and not rest.startswith("/")


def problems(path: str, rootfs: str) -> Iterator[Problem]:
    """Yield the problems of an image reference."""
    scheme, _, rest = rootfs.partition(":")
    if scheme == DOCKER:
        yield from _registry_problems(path, rootfs)
    elif not rest.startswith("/"):
        yield Problem(
            path, f"refers to a file on the cell and must have an absolute path: {scheme}:/PATH"
        )
    elif ".." in rest.split("/"):
        yield Problem(path, f'"{rest}" must not contain ".."')


def _registry_problems(path: str, rootfs: str) -> Iterator[Problem]:
    if registry_image(rootfs) is not None:
        return
    name = rootfs.partition("://")[2]
    if name and name != name.lower() and registry_image(f"docker://{name.lower()}") is not None:
        yield Problem(path, f'"{rootfs}": image names must be lowercase: {name.lower()}')
    else:
        yield Problem(
            path,
            f'"{rootfs}" is not a valid image reference: expected docker://[HOST/]NAME[:TAG][@sha256:DIGEST]',
        )
