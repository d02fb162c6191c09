"""What each process of diegod has, as the kernel counts it, and what each member has on disk."""

import json
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import lmdb

from benchmarks.bbs.processes import cpu_s, rss_anon_mb
from diegod.raftbbs.store.environment import STORE_FOLDER
from tests.stress.soak.site import Site

MEMORY, FILES, THREADS, STORE = "memory_mb", "files", "threads", "store_mb"
CONTAINERS = "containers"  # folders of them: of one that is gone there is none
#: Tables that are to grow for a day or longer: who did what, and guids that are not taken again.
_KEPT_BY_PROMISE = ("tombstone", "tombstone_by_end", "story", "audit")
_MIB = 1024.0 * 1024.0


@dataclass(frozen=True)
class Sample:
    at_s: float  # since the beginning
    part: str
    pid: int
    cpu_s: float
    figures: Mapping[str, float]

    def line(self) -> str:
        return json.dumps(self.__dict__)


def sampled(site: Site, began: float) -> Iterator[Sample]:
    """Whoever is away just now is left out."""
    for part, pid in site.pids().items():
        at_s = round(time.monotonic() - began, 1)
        try:
            figures = {
                MEMORY: round(rss_anon_mb(pid), 2),
                FILES: float(len(list(Path(f"/proc/{pid}/fd").iterdir()))),
                THREADS: float(len(list(Path(f"/proc/{pid}/task").iterdir()))),
            }
            data = site.layout.directory / "parts" / part / "data"
            if part.startswith("bbs-"):
                figures |= _stored(data)
            if part.startswith("cell-"):
                figures[CONTAINERS] = float(len(list((data / "containers").iterdir())))
            yield Sample(at_s, part, pid, cpu_s(pid), figures)
        except OSError:
            continue


def _stored(data: Path) -> dict[str, float]:
    """Pages in use, by table: the file itself never becomes smaller."""
    environment = lmdb.open(str(data / STORE_FOLDER), readonly=True, max_dbs=64)
    try:
        sizes = {}
        with environment.begin() as transaction:
            names = [key for key, _ in transaction.cursor()]
        for name in names:
            table = environment.open_db(name, create=False)
            with environment.begin() as transaction:
                stat = transaction.stat(table)
            pages = stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]
            sizes[name.decode()] = pages * stat["psize"] / _MIB
    finally:
        environment.close()
    kept = sum(sizes.get(name, 0.0) for name in _KEPT_BY_PROMISE)
    return {STORE: round(sum(sizes.values()) - kept, 3), "kept_mb": round(kept, 3)}
