"""Finds an app in the caller's domain, and the process types of its LRPs."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.did_you_mean import closest
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import GetAppReply, Release
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.stream_pb2 import LogOwner

if TYPE_CHECKING:
    from diegod.client import Client


async def find_app(client: "Client", name: str) -> GetAppReply:
    """Return the app, or raise DeployError with a hint."""
    domain = caller_domain(client)
    if found := await or_none(client.apps.get(name, domain=domain)):
        return found
    apps = await client.apps.list()
    if other := next((each.domain for each in apps if each.name == name), ""):
        hint = f"Domain {other} has one: to use that, add -d {other}"
    elif near := closest(name, [each.name for each in apps if each.domain == domain]):
        hint = f'Did you mean "{near}"?'
    else:
        hint = "See diegod app ls"
    raise DeployError(
        Reason.RESOURCE_NOT_FOUND, f'app "{name}" not found in domain {domain}. {hint}'
    )


async def find_qualified_app(client: "Client", ref: str, hint: str = "") -> GetAppReply:
    """Return the app [DOMAIN/]APP, or raise DeployError. `hint` applies if no name is similar."""
    domain, _, name = ref.rpartition("/")
    domain = domain or caller_domain(client)
    if found := await or_none(client.apps.get(name, domain=domain)):
        return found
    apps = await client.apps.list()
    other = next((f"{each.domain}/{name}" for each in apps if each.name == name), "")
    if near := closest(name, [each.name for each in apps if each.domain == domain]):
        other = other or ref.removesuffix(name) + near
    hint = f'Did you mean "{other}"?' if other else hint or "See diegod app ls"
    raise DeployError(
        Reason.RESOURCE_NOT_FOUND, f'app "{name}" not found in domain {domain}. {hint}'
    )


def usable_release(found: GetAppReply) -> Release:
    """Return the current release, or else the last attempt of a first push. It can be empty."""
    return found.current_release if found.app.current_release else found.draft_release


def process_type(lrp: DesiredLrp | LogOwner) -> str:
    """The inverse of `models.lifecycle.apps.lrp_name`."""
    name = lrp.name or lrp.process_guid
    return WEB if name == lrp.app else name.removeprefix(f"{lrp.app}-")


def processes(lrps: Iterable[DesiredLrp]) -> dict[str, DesiredLrp]:
    """Return an app's LRPs by process type, `web` first, without those being removed."""
    found = {process_type(each): each for each in lrps if not each.removing}
    return {name: found[name] for name in sorted(found, key=lambda name: (name != WEB, name))}


def find_process(found: GetAppReply, name: str) -> DesiredLrp:
    """Return the LRP of a process type, or raise DeployError."""
    lrps = processes(found.lrps)
    if name not in lrps:
        known = ", ".join(lrps) or "none"
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f"{found.app.name} has no process type {name}. It has: {known}",
        )
    return lrps[name]
