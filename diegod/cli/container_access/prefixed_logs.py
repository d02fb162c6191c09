"""Prints the logs of several containers to stdout, with the container's name on each line."""

import asyncio
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.cli.terminal.log_lines import LogStyle, PrefixedLines
from diegod.cli.terminal.session import Session
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client

#: A container that was just claimed has no log yet.
_TRIES = 20
_RETRY_S = 0.5


def print_lines(at_ns: int, lines: bytes) -> None:
    """Both streams of a container go to stdout, as in Docker Compose, so `| grep` sees both."""
    sys.stdout.buffer.write(lines)
    sys.stdout.buffer.flush()


@dataclass
class PrefixedLogs:
    session: Session
    client: "Client"
    style: LogStyle
    incomplete: int = field(default=0, init=False)  # the number of logs that could not be read

    async def copy(
        self,
        name: str,
        container: ActualLrp | Task,
        *,
        follow: bool,
        tail: int | None,
        write: Callable[[int, bytes], None] = print_lines,
    ) -> bool:
        """Pass complete lines, with their time, to `write`. Return False if there is no log.

        `tail`: the number of earlier lines to include, or None for all.
        """
        if tail == 0 and not follow:
            return True
        lines, at_ns, is_found = PrefixedLines(name, self.style), 0, False
        # The API reads 0 as "all lines". For --tail 0, earlier lines are filtered by their time.
        since = self.session.clock.wall() if tail == 0 else 0.0
        logs = self.client.logs(container, follow=follow, tail_lines=1 if tail == 0 else tail or 0)
        for _ in range(_TRIES if follow else 1):
            try:
                async for chunk in logs:
                    if (at_ns := chunk.at.ToNanoseconds()) >= since * 1e9:
                        write(at_ns, lines.feed(chunk))
            except DomainError as error:
                if error.reason is Reason.PERMISSION_DENIED:
                    raise
                if error.reason is Reason.RESOURCE_NOT_FOUND:
                    await asyncio.sleep(_RETRY_S if follow else 0)
                    continue
                self.session.say(f"{name}: {error.message}")
                self.incomplete += 1
            is_found = True
            break
        write(at_ns, b"".join(lines.finish()))
        return is_found
