"""Interprets `ActualLrp.listening`: which declared ports of an instance accept connections.

A closed port counts against an instance only in comparison with the LRP's other instances. An LRP
that never listens on a port therefore runs, receives traffic and updates as if it had not declared
that port.
"""

from collections.abc import Collection, Sequence

from diegod.v1.record_pb2 import ActualLrp, Listening


def missing_ports(listening: Listening, open_elsewhere: Collection[int]) -> Sequence[int]:
    """Return the closed ports that keep an instance from taking over from the other instances.

    `open_elsewhere` are the ports on which the other instances listen. An update may change a
    port's number, so if the instance listens on no port at all, all of its ports count as missing.
    """
    if open_elsewhere and not listening.open_ports:
        return listening.closed_ports
    return [port for port in listening.closed_ports if port in open_elsewhere]


def is_loopback_only(listening: Listening) -> bool:
    """Whether the instance listens, but none of its ports is reachable."""
    return bool(listening.loopback_ports) and not listening.open_ports


def is_reachable(row: ActualLrp) -> bool:
    """Return whether to show an instance as routable.

    An instance that listens only on loopback is excluded, because connections to it are refused.
    """
    return row.routable and not is_loopback_only(row.listening)


def listening_problem(listening: Listening) -> str:
    """Describe the ports that are closed or open only on loopback. Return "" if all are open."""
    if listening.loopback_ports:
        return loopback_problem(listening.loopback_ports)
    if listening.closed_ports:
        return f"not listening on {_ports_text(listening.closed_ports)}"
    return ""


def loopback_problem(ports: Sequence[int]) -> str:
    return (
        f"listening on {_ports_text(ports)} only at 127.0.0.1 (localhost), which is unreachable "
        "from outside the container: configure the app to listen on 0.0.0.0"
    )


def _ports_text(ports: Sequence[int]) -> str:
    return f"port{'s' if len(ports) > 1 else ''} {', '.join(map(str, ports))}"
