"""Samples the memory, files, connections and threads of each process, and each member's store."""

import json
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

import lmdb

from benchmarks.bbs.processes import cpu_s, rss_anon_mb
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from tests.stress.soak.site import Site

MEMORY, FILES, THREADS, STORE = "memory_mb", "files", "threads", "store_mb"
CONTAINERS = "containers"  # their directories on a cell
GRPC_WORKERS = "grpc_pool"  # the threads of gRPC's own pool, which THREADS excludes
#: Established TCP connections, which FILES excludes. An election moves them from one member to
#: another, so the connections that members open are judged as a sum, under the part MEMBERS.
CONNECTIONS, MEMBERS = "connections", "members"
_MEMBER_CONNECTIONS = "member_connections"
#: Tables that retain their rows for a day or longer.
_KEPT_BY_PROMISE = ("tombstone", "tombstone_by_end", "story", "audit")
_ESTABLISHED, _LISTENING = "01", "0A"
_MIB = 1024.0 * 1024.0


@dataclass(frozen=True)
class Sample:
    at_s: float  # since the start of the run
    part: str
    pid: int
    cpu_s: float
    figures: Mapping[str, float]
    sockets: Sequence[int] = ()  # the inodes of its connections
    links: Sequence[str] = ()  # the client and the server's port of each of `sockets`

    def line(self) -> str:
        return json.dumps(self.__dict__)


def sampled(site: Site, began: float) -> list[Sample]:
    samples = _with_links(list(_sample_processes(site, began)))
    members = [each for each in samples if _MEMBER_CONNECTIONS in each.figures]
    if len(members) == len(site.layout.bbs_addresses):
        samples.append(sum_of_members(members))
    return samples


def sum_of_members(members: Sequence[Sample]) -> Sample:
    """Return the connections that the members have opened. Those of other roles count there."""
    opened = {
        inode: link
        for each in members
        for inode, link in zip(each.sockets, each.links, strict=True)
        if link.startswith(f"{each.part}>")
    }
    cpu, total = sum(each.cpu_s for each in members), {CONNECTIONS: len(opened)}
    return Sample(members[0].at_s, MEMBERS, 0, cpu, total, [*opened], [*opened.values()])


def _with_links(samples: Sequence[Sample]) -> list[Sample]:
    links = read_links({each.part: each.sockets for each in samples})
    return [replace(each, links=[links.get(i, "") for i in each.sockets]) for each in samples]


def read_links(sockets_by_part: Mapping[str, Sequence[int]]) -> dict[int, str]:
    """Return "CLIENT>PORT" for each connected socket. CLIENT is a part, or empty."""
    parts = {inode: part for part, inodes in sockets_by_part.items() for inode in inodes}
    rows = _tcp_sockets(os.getpid())
    listening = {row.port for row in rows if row.state == _LISTENING}
    connected = [row for row in rows if row.state == _ESTABLISHED]
    owners = {(row.port, row.remote_port): parts.get(row.inode, "") for row in connected}
    links = {}
    for row in connected:
        is_server = row.port in listening
        client, server = (row.remote_port, row.port) if is_server else (row.port, row.remote_port)
        links[row.inode] = f"{owners.get((client, server), '')}>{server}"
    return links


class _TcpSocket(NamedTuple):
    inode: int
    state: str
    port: int
    remote_port: int


def _tcp_sockets(pid: int) -> list[_TcpSocket]:
    """Return the sockets in the network namespace of a process."""
    tables = (Path(f"/proc/{pid}/net/{name}") for name in ("tcp", "tcp6"))
    lines = [line for each in tables if each.exists() for line in each.read_text().splitlines()[1:]]
    return [
        _TcpSocket(int(row[9]), row[3], int(row[1][-4:], 16), int(row[2][-4:], 16))
        for row in map(str.split, lines)
    ]


def _sample_processes(site: Site, began: float) -> Iterator[Sample]:
    """Yield a sample of each running process."""
    for part, pid in site.pids().items():
        at_s = round(time.monotonic() - began, 1)
        try:
            files, sockets = read_descriptors(pid)
            is_member = part.startswith("bbs-")
            figures = {
                MEMORY: round(rss_anon_mb(pid), 2),
                FILES: files,
                _MEMBER_CONNECTIONS if is_member else CONNECTIONS: len(sockets),
                **count_threads(pid),
            }
            data = site.layout.directory / "parts" / part / "data"
            if is_member:
                figures |= _stored(data)
            if part.startswith("cell-"):
                figures[CONTAINERS] = float(len(list((data / "containers").iterdir())))
            yield Sample(at_s, part, pid, cpu_s(pid), figures, sockets)
        except OSError:
            continue


def read_descriptors(pid: int) -> tuple[int, list[int]]:
    """Return the number of files, and the connections' inodes. A half-closed socket is a file."""
    rows = [row for row in _tcp_sockets(pid) if row.state == _ESTABLISHED]
    established = {f"socket:[{row.inode}]": row.inode for row in rows}
    targets = []
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            targets.append(str(descriptor.readlink()))
    sockets = [established[target] for target in targets if target in established]
    return len(targets) - len(sockets), sockets


def count_threads(pid: int) -> dict[str, int]:
    names = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            names.append((thread / "comm").read_text().strip())
    workers = names.count("event_engine")
    return {THREADS: len(names) - workers, GRPC_WORKERS: workers}


def _stored(data: Path) -> dict[str, float]:
    """Return the size of the used pages of the store's tables, since the file never shrinks."""
    environment = lmdb.open(str(data / STORE_DIRECTORY), readonly=True, max_dbs=64)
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
