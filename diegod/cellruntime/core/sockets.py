"""The TCP sockets of a container's network namespace, as the cell machine sees them."""

from diegod.models.values import value


@value
class TcpListener:
    port: int
    is_loopback: bool = False  # it is bound to a loopback address


@value
class TcpConnection:
    """An established connection, or one that the app has closed while it still has data to send."""

    local_port: int
    is_loopback: bool = False  # both ends are in the namespace
    is_from_container: bool = False  # the peer is a container, and not a proxy or an outside client
    is_unanswered: bool = False  # the peer was the last to send data
    unsent_bytes: int = 0
    received_ago_s: float = 0.0  # since the last data from the peer
    sent_ago_s: float = 0.0  # since the last data to the peer
    sent_bytes: int = 0  # in total, as far as the peer has acknowledged them


@value
class SocketTable:
    listeners: tuple[TcpListener, ...] = ()
    connections: tuple[TcpConnection, ...] = ()
    is_host_network: bool = False  # the table also has the sockets of the host's other processes

    def is_open(self, port: int) -> bool:
        """Whether the port accepts connections. A router may be in the host's namespace too."""
        reachable = (e for e in self.listeners if self.is_host_network or not e.is_loopback)
        return any(each.port == port for each in reachable)

    def is_loopback_only(self, port: int) -> bool:
        return not self.is_open(port) and any(each.port == port for each in self.listeners)
