"""Decides how long a stopping instance drains, and which of its connections are busy.

The drain lasts at least `drain_ms`, in which routers and cells stop sending new connections. It
then continues while a connection is busy, up to `drain_timeout_ms`.

A router closes its idle connections, so each of its open ones is busy, whatever the protocol and
whichever HAProxy process holds it. Any other client that is not a container is treated like a
router. Containers hold idle connections in pools, so the direction of the last data decides there.

While routers hold new requests for the replacement, a WebSocket must not prolong that pause. So the
direction of the last data then decides for all connections.
"""

from collections.abc import Collection
from dataclasses import dataclass

from diegod.cellruntime.core.sockets import SocketTable, TcpConnection
from diegod.models.definitions.features import Definition
from diegod.models.lifecycle.retirement import writes_volume
from diegod.models.validation.defaults import DEFAULT_DRAIN_TIMEOUT_MS, value_of
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Task

POLL_S = 0.25
#: A connection that was silent for this long before the drain started is idle.
_SILENT_S = 60.0
#: A response is being streamed if data was sent this recently, long after the request.
_STREAMING_S = 2.0
#: How long a pause waits for a connection that has had a response before. It may carry a slow read,
#: a streamed response or a WebSocket, which all look alike.
_UNCLEAR_S = 10.0
#: An application that has sent no more than this has not responded, except with "100 Continue".
_INTERIM_BYTES = 64


@dataclass(slots=True)
class ConnectionDrain:
    started_at: float
    deadline: float
    is_pause: bool = False  # routers hold the new requests
    is_reported: bool = False  # the container's log has a line about the busy connections

    def count_busy(self, table: SocketTable, ports: Collection[int], now: float) -> int:
        """Count the busy connections.

        `ports` are the declared ports. Other containers can also connect to undeclared ones.
        """
        inbound = set(ports)
        if not table.is_host_network:
            inbound.update(each.port for each in table.listeners)
        age_s = now - self.started_at
        silent_s = age_s + max(_SILENT_S, self.deadline - self.started_at)
        return sum(
            min(each.received_ago_s, each.sent_ago_s) <= silent_s
            and (_prolongs_pause(each, age_s) if self.is_pause else _is_busy(each))
            for each in table.connections
            if each.local_port in inbound and (table.is_host_network or not each.is_loopback)
        )


def drain_timeout_s(definition: LrpDefinition, row: ActualLrp) -> float:
    """Return how long the instance may drain while it is busy."""
    if definition.HasField("drain_timeout_ms"):
        return 0.0 if row.unhealthy_reason else definition.drain_timeout_ms / 1000
    may_wait = row.may_finish_requests or row.pauses_requests
    if may_wait and definition.ports and value_of(definition, "drain_ms"):
        return DEFAULT_DRAIN_TIMEOUT_MS / 1000
    return 0.0


def is_pause(definition: Definition | None, row: Task | ActualLrp | None) -> bool:
    """Return whether only requests prolong the drain. A drain timeout is for all connections."""
    if not (isinstance(definition, LrpDefinition) and isinstance(row, ActualLrp)):
        return False
    return row.pauses_requests and not definition.HasField("drain_timeout_ms")


def unassigned_drain_s(definition: Definition, row: Task | ActualLrp | None) -> float:
    """Return the drain time of an instance that becomes unassigned.

    An instance that writes to a volume stops at once, because its replacement may write too.
    """
    if not (isinstance(definition, LrpDefinition) and isinstance(row, ActualLrp)):
        return 0.0
    return 0.0 if writes_volume(row) else value_of(definition, "drain_ms") / 1000


def _is_busy(connection: TcpConnection) -> bool:
    return not connection.is_from_container or _has_request(connection)


def _prolongs_pause(connection: TcpConnection, age_s: float) -> bool:
    """A router sends each upload, and each other write, on a new connection."""
    if connection.unsent_bytes:
        return True
    is_clear = connection.sent_bytes <= _INTERIM_BYTES
    return (is_clear or age_s < _UNCLEAR_S) and _has_request(connection)


def _has_request(connection: TcpConnection) -> bool:
    if connection.is_unanswered or connection.unsent_bytes:
        return True
    return connection.sent_ago_s < _STREAMING_S < connection.received_ago_s - connection.sent_ago_s
