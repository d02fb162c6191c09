"""Finds the volumes that a set of definitions needs on one cell. Pure.

The brain (scheduler) does the same for stored workloads. It cannot know about documents that are
stored a moment later, or reject a deployment whose volumes are already on different cells.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from diegod.models.definitions.volume_locations import directory_cell
from diegod.models.network.workload_names import guid_of
from diegod.models.validation.admission import Work
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Volume

#: A directory of a volume: the volume's name, and the index.
_Directory = tuple[str, int]


def partners(definitions: Iterable[Work], volumes: Mapping[str, Volume]) -> dict[str, str]:
    """Return, for each volume that has no cell yet, the volume to place it with."""
    found: dict[str, str] = {}
    for group, _ in _groups(definitions, volumes):
        names = sorted(name for name, index in group if index == 0)
        placed = [name for name in names if directory_cell(volumes[name], 0)]
        first = next(iter([*placed, *names]), "")
        found |= {name: first for name in names if name != first and name not in placed}
    return found


def split_groups(definitions: Iterable[Work], volumes: Mapping[str, Volume]) -> Iterator[str]:
    """Describe each group whose volumes are on several cells, with the commands that join them."""
    for group, users in _groups(definitions, volumes):
        cells = {each: directory_cell(volumes[each[0]], each[1]) for each in sorted(group)}
        cells = {each: cell_id for each, cell_id in cells.items() if cell_id}
        if len(set(cells.values())) < 2:
            continue
        weights: Counter[str] = Counter()  # the least data is copied
        for (name, index), cell_id in cells.items():
            folders = volumes[name].folders
            weights[cell_id] += 1 + sum(each.used_mb for each in folders if each.index == index)
        ((target, _),) = weights.most_common(1)
        places = ", ".join(f"{name} is on {cell_id}" for (name, _), cell_id in cells.items())
        commands = " && ".join(
            f"diegod volume move {name} {target}{f' --index {index}' if index else ''}"
            for (name, index), cell_id in cells.items()
            if cell_id != target
        )
        yield (
            f"the volumes of {', '.join(sorted(users))} must be on one cell, but {places}. "
            f"Run: {commands}"
        )


def _groups(
    definitions: Iterable[Work], volumes: Mapping[str, Volume]
) -> list[tuple[set[_Directory], set[str]]]:
    """Return each group of directories, with the workloads that tie them together."""
    groups: dict[_Directory, tuple[set[_Directory], set[str]]] = {}
    for definition in definitions:
        for mounted in _containers(definition, volumes):
            if len(mounted) < 2:
                continue
            joined = mounted, {guid_of(definition)}
            for other in [groups[each] for each in mounted if each in groups]:
                joined[0].update(other[0])
                joined[1].update(other[1])
            groups |= dict.fromkeys(joined[0], joined)
    return [group for directory, group in sorted(groups.items()) if directory == min(group[0])]


def _containers(definition: Work, volumes: Mapping[str, Volume]) -> Iterator[set[_Directory]]:
    """Yield the directories on cells that each container of a workload mounts."""
    domain = definition.domain or DEFAULT_DOMAIN
    mounts = [
        mount
        for mount in definition.volume_mounts
        if (volume := volumes.get(mount.volume)) and volume.domain == domain and not volume.shared
    ]
    count = 1
    if isinstance(definition, LrpDefinition) and any(each.per_instance for each in mounts):
        used = [folder.index for each in mounts for folder in volumes[each.volume].folders]
        count = min(max(definition.instances, 1), max(used, default=0) + 1)
    for index in range(count):
        yield {(each.volume, (index or each.index) if each.per_instance else 0) for each in mounts}
