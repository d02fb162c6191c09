"""The RingService methods that share the WireGuard public keys of the machines.

Each machine reports its own key. The keys are stored as secrets in their own domain, so an operator
can list the machines in the mesh and remove one.
"""

from collections.abc import Iterable

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1 import ring_pb2 as api
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.network.feed_rows import routed_subnets
from diegod.models.network.host_port import host_of
from diegod.models.validation.secret_rules import MESH
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.record_pb2 import Cell, NetworkNode

_SERVICE = "diegod.internal.v1.RingService"
_KEY_CHARACTERS = 44


class MeshService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {f"{_SERVICE}/ReadMesh": self.read, f"{_SERVICE}/KeepMeshNode": self.keep}

    async def read(self, request: api.ReadMeshRequest, caller: Principal) -> api.ReadMeshReply:
        """Return the keys from this member's local state. It may be stale, because callers poll."""
        with self._handle.state() as state:
            stored = state.scan(StoredSecret, secret_key(MESH, ""))
            nodes = [_node(each.versions[-1]) for each in stored if each.versions]
            subnets = _subnets_by_host(state.scan(NetworkNode) if nodes else ())
            # For 0.6 only: the check of the format, because its members list no cells.
            lists_cells = (nodes or request.lists_cells) and state.cluster_format() >= FORMAT_8
            cells = [*state.scan(Cell)] if lists_cells else []
        reply = api.ReadMeshReply(nodes=[each for each in nodes if each is not None])
        for node in reply.nodes:
            node.subnets.extend(subnets.get(node.host, ()))
        for cell in cells:
            reply.cell_hosts[host_of(cell.address)] |= cell.state == Cell.PRESENT
        return reply

    async def keep(
        self, request: api.KeepMeshNodeRequest, caller: Principal
    ) -> api.KeepMeshNodeReply:
        node = request.node
        if len(node.public_key) != _KEY_CHARACTERS or not node.host or not node.port:
            raise invalid([Problem("node", "needs a WireGuard public key, a host and a port")])
        values = {
            "public_key": node.public_key.encode(),
            "host": node.host.encode(),
            "port": str(node.port).encode(),
        }
        save = c.SaveSecret(domain=MESH, name=caller.id, values=values)
        command = c.Command(save_secret=save, by=str(caller), cause="[network] mesh")
        [outcome] = await self._handle.member.submit([command])
        if outcome.reason:
            raise DomainError(Reason(outcome.reason), outcome.message)
        return api.KeepMeshNodeReply()


def _subnets_by_host(nodes: Iterable[NetworkNode]) -> dict[str, list[str]]:
    subnets: dict[str, list[str]] = {}
    for node in nodes:
        if not node.HasField("removed_at"):
            subnets.setdefault(node.host, []).extend(routed_subnets(node))
    return subnets


def _node(stored: c.StoredSecretVersion) -> api.MeshNode | None:
    """Parse a mesh node, or return None if it is invalid: users can also write these secrets."""
    try:
        return api.MeshNode(
            public_key=stored.values["public_key"].decode(),
            host=stored.values["host"].decode(),
            port=int(stored.values["port"]),
        )
    except (KeyError, ValueError):
        return None
