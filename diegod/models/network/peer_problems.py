"""Classifies the problems that a cell reports about its peers."""

from diegod.v1.record_pb2 import PeerProblem

_CONFIGURED = (PeerProblem.PUBLIC_ADDRESSES, PeerProblem.MESH_MISMATCH, PeerProblem.SUBNET_CONFLICT)


def is_intended(problem: PeerProblem) -> bool:
    """Whether the settings choose host ports instead of a tunnel, and those ports work."""
    return problem.uses_host_ports and problem.cause in _CONFIGURED
