"""Each cell and router records what it makes reachable, in a file that `diegod doctor` reads.

The file is as old as the role's rules and proxy, so it is also right while the role is down.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from diegod.models.network.published_ports import PortClaim
from diegod.world.atomic_files import write_atomically

FILE_NAME = "open-ports.json"


@dataclass(frozen=True)
class OpenPorts:
    #: The ports that the kernel forwards to containers, each with the reason why it is open.
    forwarded: list[tuple[PortClaim, str]] = field(default_factory=list)
    #: Only the cluster can connect to these, even if a process listens on them.
    private: list[int] = field(default_factory=list)
    #: A router's proxy listens on these TCP ports.
    proxied: list[tuple[int, str]] = field(default_factory=list)
    hostnames: list[tuple[str, str]] = field(default_factory=list)


class OpenPortsFile:
    def __init__(self, directory: Path) -> None:
        self._path = directory / FILE_NAME
        self._written: OpenPorts | None = None

    def write(self, ports: OpenPorts) -> None:
        """Write the file if the ports changed (blocking). After an error, the next call tries
        again.
        """
        if ports != self._written:
            with suppress(OSError):
                self._path.parent.mkdir(parents=True, exist_ok=True)
                write_atomically(self._path, json.dumps(asdict(ports)), mode=0o600)
                self._written = ports

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)


def read_open_ports(run_dir: Path) -> Iterator[OpenPorts]:
    """Yield the records of all roles on this machine. It needs root."""
    for path in sorted(run_dir.glob(f"*/{FILE_NAME}")):
        with suppress(FileNotFoundError):  # the role was removed
            stored = json.loads(path.read_text())
            yield OpenPorts(
                [(PortClaim(*claim), reason) for claim, reason in stored["forwarded"]],
                stored["private"],
                [(port, reason) for port, reason in stored["proxied"]],
                [(name, reason) for name, reason in stored["hostnames"]],
            )
