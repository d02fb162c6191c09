"""Decides which directories of a container get a volume automatically, and names it. Pure."""

import hashlib
import re
from collections.abc import Iterable, Mapping

from diegod.models.definitions.image_volumes import normal_path
from diegod.models.validation.mount_rules import can_mount_at
from diegod.v1.definition_pb2 import VolumeMount

#: A workload with this variable gets no automatic volume, and no warning about its data.
DISCARD_VARIABLE = "DISCARD_CONTAINER_DATA"
DISCARD_FLAG = f"-e {DISCARD_VARIABLE}=1"
#: Directories that a build fills. A persistent one would hide the files of every later build.
BUILD_OUTPUTS = frozenset(
    {"node_modules", "bower_components", ".next", ".nuxt", "vendor", ".venv", "venv", "__pycache__"}
)
#: `var` of a Symfony app has its compiled code.
_TEMPORARY = re.compile(r"^/(dev|proc|sys)(/|$)|/(te?mp|run|\.?cache|logs?)(/|$)|/var$")
_WORDS_CHARS_MAX = 48


def discards_data(variables: Mapping[str, str]) -> bool:
    return variables.get(DISCARD_VARIABLE, "").lower() not in ("", "0", "false", "no")


def is_temporary(path: str) -> bool:
    """Whether the directory's name shows that a new container can do without its files."""
    return bool(_TEMPORARY.search(path)) or not BUILD_OUTPUTS.isdisjoint(path.split("/"))


def unmounted_data(paths: Iterable[str], mounts: Iterable[VolumeMount]) -> list[str]:
    """Return the outermost of the directories that are neither temporary nor in a mount."""
    mounts = list(mounts)
    exact = {normal_path(each.path) for each in mounts}
    outer = [normal_path(each.path) for each in mounts if each.volume and not each.read_only]
    found: list[str] = []
    for path in sorted({*map(normal_path, paths)} - exact):
        is_covered = any(path.startswith(f"{each}/") for each in (*outer, *found))
        if can_mount_at(path) and path.isprintable() and not (is_covered or is_temporary(path)):
            found.append(path)
    return found


def automatic_name(domain: str, owner: str, path: str) -> str:
    """Return the name of the volume at `path`. Its digest makes it unique in the cluster."""
    words = "-".join(re.findall("[a-z0-9]+", path.lower()))[-_WORDS_CHARS_MAX:].strip("-")
    return _with_digest(domain, owner, f"{owner}-{words or 'data'}")


def is_automatic_name(domain: str, owner: str, name: str) -> bool:
    return name == _with_digest(domain, owner, name.rpartition("-")[0])


def _with_digest(domain: str, owner: str, stem: str) -> str:
    digest = hashlib.blake2b(f"{domain}/{owner}/{stem}".encode(), digest_size=4).hexdigest()
    return f"{stem}-{digest}"
