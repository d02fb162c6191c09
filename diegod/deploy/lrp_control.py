"""Restarts, stops, starts, promotes and rolls back an LRP, and waits for its instances."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.route_warnings import lost_options
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.waiting.lrps import wait_until_gone, wait_until_up
from diegod.models.network.workload_names import name_of
from diegod.v1.lrp_pb2 import ControlLrpReply, ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.lrps import Verb

_REPORTS = {
    ControlLrpRequest.RESTART: "{name} is restarting as version {version}",
    ControlLrpRequest.START: "{name} is starting",
    ControlLrpRequest.RESUME: "{name}: the rollout of version {version} is resumed",
    ControlLrpRequest.PROMOTE: "{name}: version {version} is promoted",
    ControlLrpRequest.ROLLBACK: "{name} is rolling back, as new version {version}",
}
#: The effect of these depends on the current version, so a concurrent change is a conflict.
_OF_ITS_VERSION = (ControlLrpRequest.PROMOTE, ControlLrpRequest.ROLLBACK)


async def control(
    client: "Client", ref: str, verb: "Verb.ValueType", to_version: int = 0
) -> ControlLrpReply:
    command = f"diegod lrp {ControlLrpRequest.Verb.Name(verb).lower()}"
    before = (await find_lrp(client, ref, command)).desired_lrp
    seen = before.provenance.revision if verb in _OF_ITS_VERSION else 0
    return await client.lrps.control(
        before.process_guid, verb, to_version=to_version, expected_revision=seen, cause=command
    )


async def roll(
    caller: Caller,
    client: "Client",
    ref: str,
    verb: "Verb.ValueType",
    *,
    detach: bool = False,
    to_version: int = 0,
) -> DesiredLrp:
    """Apply a verb that starts instances."""
    is_rollback = verb == ControlLrpRequest.ROLLBACK
    found = await find_lrp(client, ref, "diegod lrp rollback") if is_rollback else None
    before = found.desired_lrp if found else None
    reply = await control(client, ref, verb, to_version)
    desired, report = reply.desired_lrp, _REPORTS[verb]
    if before is not None and before.HasField("waiting") and before.version == desired.version:
        report = "{name}: the waiting version is discarded, and version {version} stays"
    text = report.format(name=name_of(desired), version=desired.version)
    caller.note(f"{name_of(desired)}: no change" if reply.unchanged else text)
    for line in lost_options(before.routes, desired.routes) if before else ():
        caller.note(line)
    if not detach:
        await wait_until_up(caller, client, desired)
    return desired


async def stop_lrp(
    caller: Caller, client: "Client", ref: str, *, detach: bool = False
) -> DesiredLrp:
    reply = await control(client, ref, ControlLrpRequest.STOP)
    desired, was = reply.desired_lrp, "was already stopped" if reply.unchanged else "is stopped"
    report = caller.note if detach else caller.step
    report(f"{name_of(desired)} {was}; its instances are being stopped")
    if not detach:
        await wait_until_gone(caller, client, desired, removed=False)
    return desired
