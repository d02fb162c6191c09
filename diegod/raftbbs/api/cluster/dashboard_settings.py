"""Rejects a setting of the dashboard that the cluster cannot serve safely."""

from collections.abc import Awaitable, Callable

from diegod.models.errors import DomainError, Reason
from diegod.models.network import claims
from diegod.models.settings.keys import DASHBOARD_HOST
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.v1.ingress_pb2 import GetIngressReply, GetIngressRequest

GetIngress = Callable[[GetIngressRequest, Principal], Awaitable[GetIngressReply]]


async def require_servable(
    handle: MemberHandle, get_ingress: GetIngress | None, caller: Principal, host: str
) -> None:
    """Raise DomainError if the cluster cannot serve the dashboard at this host name."""
    ingress = await get_ingress(GetIngressRequest(), caller) if get_ingress else GetIngressReply()
    with handle.state() as state:
        why = _obstacle(state, host, ingress)
    if why:
        raise DomainError(Reason.INVALID_STATE_TRANSITION, f"cannot set {DASHBOARD_HOST}: {why}")


def _obstacle(state: StateView, host: str, ingress: GetIngressReply) -> str:
    if not state.has_users():
        return "the cluster has no users. Add one: diegod user add NAME --role ROLE"
    if state.authority() is None:
        return (
            "the cluster does not store its CA key, which signs the credential of each sign-in. "
            "Import it with diegod ca import, or use diegod dashboard on your own machine"
        )
    for holder in state.holders(claims.host(host)):
        if holder.process_guid:
            return f"LRP {holder.process_guid} has a route for {host}. Choose another host name"
    names = {host.removesuffix(f".{each.domain}") for each in ingress.routers} - {host}
    for holder in (each for name in sorted(names) for each in state.holders(claims.service(name))):
        return f"{host} is the automatic host name of LRP {holder.process_guid}. Choose another one"
    return ""
