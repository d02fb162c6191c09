"""Assigns the directories of a cell to the parts that `diegod df` shows. Blocking.

Does not belong here: the files of single images and releases (`image_space.py`).
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.disk.measuring import PartPaths
from diegod.cellruntime.logs.parts import numbered_parts
from diegod.cellruntime.volumes.btrfs.image import PoolImage
from diegod.contracts.log_format import LOG_FILE
from diegod.models.definitions.deleted_data import folder_ids
from diegod.v1.disk_pb2 import DiskPart
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import DeletedData


@dataclass(frozen=True)
class CellLayout:
    cell_id: str
    data: Path
    node_data: Path  # `data`, or its parent if the machine also has a BBS member
    backends: Collection[str]

    def prunable(self) -> Iterator[PartPaths]:
        data = self.data
        yield self._directories(DiskPart.IMAGES, "images", "imported-images")
        yield self._directories(DiskPart.RELEASES, "layers")
        yield (caches := self._directories(DiskPart.BUILD_CACHES, "builds/caches", "downloads"))
        for pattern in ("builds/caches/*/idle/*", "downloads/*.file"):
            yield PartPaths(caches.part, data.glob(pattern), True)
        yield (logs := self._directories(DiskPart.LOGS, "logs", "stories", "log_owners"))
        for container in (containers := [*data.glob("containers/*")]):
            yield PartPaths(logs.part, [container / LOG_FILE])
            yield PartPaths(logs.part, numbered_parts(container / LOG_FILE).values(), True)
        existing = {each.name for each in containers}
        retained = (*data.glob("logs/*"), *data.glob("stories/*"))
        yield PartPaths(logs.part, [each for each in retained if each.stem not in existing], True)

    def volumes(self, volumes: Iterable[Volume], unused: Iterable[Path]) -> Iterator[PartPaths]:
        directory, kind = self.data / "volumes", DiskPart.SET_ASIDE_VOLUMES
        for volume in volumes:
            own = [each.folder_id for each in volume.folders if each.cell_id == self.cell_id]
            if paths := [directory / each for each in own if (directory / each / "data").exists()]:
                yield PartPaths(DiskPart(kind=DiskPart.VOLUMES, volume=volume.name), paths)
            for aside in volume.set_aside:
                if aside.cell_id == self.cell_id and aside.path:
                    part = DiskPart(kind=kind, volume=volume.name, set_aside_id=aside.id)
                    yield PartPaths(part, [Path(aside.path)], True)
        for path in filter(Path.exists, unused):
            yield PartPaths(DiskPart(kind=kind, path=str(path)), [path], True)
        if (pool := PoolImage(directory).file).exists():
            yield PartPaths(DiskPart(kind=DiskPart.VOLUME_POOL), [pool])
        yield self._directories(DiskPart.LOCAL_BACKUPS, "volumes/.backup/local")
        yield self._directories(DiskPart.VOLUMES, "volumes")

    def deleted(self, deleted: Iterable[DeletedData]) -> Iterator[PartPaths]:
        for each in deleted:
            places = (self.data / "volumes" / x for x in folder_ids([each], self.cell_id))
            if paths := [place for place in places if (place / "data").exists()]:
                part = DiskPart(kind=DiskPart.SET_ASIDE_VOLUMES, volume=each.volume.name)
                part.deleted_id = each.id
                yield PartPaths(part, paths, True)

    def rest(self) -> Iterator[PartPaths]:
        yield self._directories(DiskPart.CONTAINERS, "containers", "builds", *self.backends)
        yield PartPaths(DiskPart(kind=DiskPart.OTHER), [self.data, self.node_data])

    def _directories(self, kind: "DiskPart.Kind.ValueType", *names: str) -> PartPaths:
        return PartPaths(DiskPart(kind=kind), [self.data / name for name in names])
