"""Records the ports and host names that a cell or router exposes, in a file for `diegod doctor`.

The file is updated together with the role's forwarding rules and proxy, so it is also correct while
the role is down.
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
        """Write the file if the ports have changed. This call blocks.

        A write error is ignored, and the next call tries again.
        """
        if ports != self._written:
            with suppress(OSError):
                self._path.parent.mkdir(parents=True, exist_ok=True)
                write_atomically(self._path, json.dumps(asdict(ports)), mode=0o600)
                self._written = ports

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)


def read_open_ports(run_dir: Path) -> Iterator[OpenPorts]:
    """Yield the open ports that each role on this machine has recorded. Requires root."""
    for path in sorted(run_dir.glob(f"*/{FILE_NAME}")):
        with suppress(FileNotFoundError):  # the role was removed
            stored = json.loads(path.read_text())
            yield OpenPorts(
                [(PortClaim(*claim), reason) for claim, reason in stored["forwarded"]],
                stored["private"],
                [(port, reason) for port, reason in stored["proxied"]],
                [(name, reason) for name, reason in stored["hostnames"]],
            )
