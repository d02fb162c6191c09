"""Describes the directory of a volume that is mounted into a container."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class VolumeDirectory:
    path: Path
    is_new: bool  # there is no such folder yet, and no container has ever had it
    folder_id: str
    domain: str = ""  # of the work that it is given to
    generation: str = ""  # see `models.definitions.volume_places.generation_of`
    is_shared: bool = False  # other cells access it too
