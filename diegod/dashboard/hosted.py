"""The process in which a member runs the dashboard (`node.member_parts.dashboard`).

It reads its parameters from the first line of stdin. It prints its number of sessions when it is
ready and after each further line, and exits when stdin is closed.
"""

import asyncio
import json
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

from diegod.config.dashboard_launch import DashboardLaunch
from diegod.telemetry.plain_structlog import import_structlog
from diegod.world import RandomIds, SystemClock

import_structlog()

from diegod.dashboard.server.application import PAGE, serving  # noqa: E402
from diegod.dashboard.server.cluster_gate import ClusterGate  # noqa: E402
from diegod.telemetry import logs  # noqa: E402

_NOBODY = 65534
_NICENESS = 5


def _reduce_privileges() -> None:
    """Reduce the privileges inherited from the member.

    The member has priority over other processes, and may run as root.
    """
    os.nice(_NICENESS)
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("0")
    if os.geteuid() != 0:
        return
    try:
        os.setgroups([])
        os.setgid(_NOBODY)
        os.seteuid(_NOBODY)
        for needed in (PAGE / "index.html", Path(os.__file__), Path(sys.prefix)):
            needed.stat()
    except OSError as error:  # such as a checkout below /root
        print(f"diegod: the dashboard runs as root, and not as nobody: {error}", file=sys.stderr)
        os.seteuid(0)
    else:
        os.seteuid(0)
        os.setuid(_NOBODY)


async def _serve(launch: DashboardLaunch) -> None:
    gate = ClusterGate(launch, SystemClock(), RandomIds())
    async with serving(gate, socket.socket(fileno=launch.socket_fd)):
        replies = os.dup(sys.stdout.fileno())
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # other output must not reach the member
        while True:
            os.write(replies, b"%d\n" % gate.sessions.count())
            if not await asyncio.to_thread(sys.stdin.readline):
                return


if __name__ == "__main__":
    _reduce_privileges()
    logs.configure("json", "warning", role="dashboard")
    asyncio.run(_serve(DashboardLaunch(**json.loads(sys.stdin.readline()))))
