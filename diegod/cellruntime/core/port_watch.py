"""Finds out which declared TCP ports of an instance accept connections.

An instance without health checks is watched through its socket table until every port is open. No
connection is made, so the app notices nothing. A port that has been open counts as open from then
on, and a closed port never makes the instance unhealthy (`models.lifecycle.listening`).

For an instance with health checks, the checks decide. The ports that they probe count as open.
"""

from collections.abc import Mapping

from diegod.cellruntime.core.checks import Checks, port_of
from diegod.cellruntime.core.sockets import SocketTable
from diegod.v1.record_pb2 import Listening

#: The interval is this fraction of the instance's age, within the two bounds.
_WIDENING = 0.02
_INTERVAL_S_MIN = 0.1
_INTERVAL_S_MAX = 10.0


class PortWatch:
    def __init__(
        self, ports: Mapping[int, int], checks: Checks, known: Listening, started_at: float
    ) -> None:
        """`ports` maps container ports to those that the app binds. `known` is in the row."""
        self._ports = {} if checks.every else ports
        self._started_at = started_at
        self._read_at: float | None = started_at if self._ports else None
        self.listening = Listening()
        if checks.every:
            probed = {port_of(each) for each in (*checks.liveness, *checks.startup)}
            self.listening.open_ports.extend(sorted(probed & ports.keys()))
        else:
            self.listening.CopyFrom(known)

    def assume_closed(self) -> None:
        """Mark all ports as closed.

        The process has just started, and its start is reported before the first reading.
        """
        self.listening.closed_ports.extend(self._ports)

    def next_deadline(self) -> float | None:
        return self._read_at

    def take_read(self, now: float) -> bool:
        """Return whether the sockets must be read now. `on_read` receives them."""
        if self._read_at is None or now < self._read_at:
            return False
        self._read_at = None
        return True

    def on_read(self, table: SocketTable | None, now: float) -> None:
        """Update the open ports from the socket table.

        `table` is None if the sockets cannot be read. Then no port is known to be closed.
        """
        was_open = set(self.listening.open_ports)
        self.listening = Listening()
        for port, bound in self._ports.items():
            if port in was_open or (table is not None and table.is_open(bound)):
                self.listening.open_ports.append(port)
            elif table is not None:
                self.listening.closed_ports.append(port)
                if table.is_loopback_only(bound):
                    self.listening.loopback_ports.append(port)
        if len(self.listening.open_ports) < len(self._ports):
            interval_s = max(_INTERVAL_S_MIN, (now - self._started_at) * _WIDENING)
            self._read_at = now + min(_INTERVAL_S_MAX, interval_s if table else _INTERVAL_S_MAX)
