"""Restarts, stops, starts, promotes and rolls back an LRP, and waits for its instances."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.route_warnings import lost_options
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.waiting.lrps import wait_until_gone, wait_until_up
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.rollback_targets import default_target, no_target_text
from diegod.models.network.workload_names import name_of
from diegod.specs.definition_diff import differences
from diegod.v1.lrp_pb2 import ControlLrpReply, ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp, LrpVersion

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.lrps import Verb

_REPORTS = {
    ControlLrpRequest.RESTART: "{name} is restarting as version {version}",
    ControlLrpRequest.START: "{name} is starting",
    ControlLrpRequest.RESUME: "{name}: the rollout of version {version} is resumed",
    ControlLrpRequest.PROMOTE: "{name}: version {version} is promoted",
}
_CHANGES_MAX = 10


async def control(client: "Client", ref: str, verb: "Verb.ValueType") -> ControlLrpReply:
    command = f"diegod lrp {ControlLrpRequest.Verb.Name(verb).lower()}"
    before = (await find_lrp(client, ref, command)).desired_lrp
    # The effect of a promotion depends on the version, so a concurrent change is a conflict.
    seen = before.provenance.revision if verb == ControlLrpRequest.PROMOTE else 0
    return await client.lrps.control(
        before.process_guid, verb, expected_revision=seen, cause=command
    )


async def roll(
    caller: Caller, client: "Client", ref: str, verb: "Verb.ValueType", *, detach: bool = False
) -> DesiredLrp:
    """Apply a verb that starts instances."""
    reply = await control(client, ref, verb)
    _report(caller, reply, _REPORTS[verb])
    if not detach:
        await wait_until_up(caller, client, reply.desired_lrp)
    return reply.desired_lrp


async def roll_back_lrp(
    caller: Caller, client: "Client", ref: str, to_version: int = 0, *, detach: bool = False
) -> DesiredLrp:
    """Name the target and its differences, and then roll back to exactly that version."""
    command = "diegod lrp rollback"
    before = (await find_lrp(client, ref, command)).desired_lrp
    guid, report = before.process_guid, "{name} is rolling back, as new version {version}"
    if before.HasField("waiting") and to_version in (0, before.version):
        report = "{name}: the waiting version is discarded, and version {version} stays"
    else:
        past = (await client.lrps.history(guid)).versions[::-1]
        to_version = to_version or _default_version(before, past)
        for target in (each for each in past[:-1] if each.version == to_version):
            caller.note(f"{name_of(before)}: restoring version {to_version}")
            for line in rollback_changes(past[-1], target):
                caller.note(f"  {line}")
    reply = await client.lrps.control(
        guid,
        ControlLrpRequest.ROLLBACK,
        to_version=to_version,
        expected_revision=before.provenance.revision,
        cause=command,
    )
    _report(caller, reply, report)
    for line in lost_options(before.routes, reply.desired_lrp.routes):
        caller.note(line)
    if not detach:
        await wait_until_up(caller, client, reply.desired_lrp)
    return reply.desired_lrp


def rollback_changes(present: LrpVersion, target: LrpVersion) -> list[str]:
    """Return one line for each of the first fields in which the target differs."""
    lines = [one_line(str(each)) for each in differences(present.definition, target.definition)]
    if len(lines) > _CHANGES_MAX:
        lines[_CHANGES_MAX:] = [f"and {len(lines) - _CHANGES_MAX} more"]
    return lines or [f"it has the same definition as version {present.version}"]


def _default_version(desired: DesiredLrp, past: Sequence[LrpVersion]) -> int:
    if target := default_target(desired, past, lambda each: each.definition):
        return target.version
    why = f"{name_of(desired)} {no_target_text(desired, past)}"
    raise DeployError(Reason.INVALID_STATE_TRANSITION, why)


def _report(caller: Caller, reply: ControlLrpReply, template: str) -> None:
    template = "{name}: no change" if reply.unchanged else template
    caller.note(template.format(name=name_of(reply.desired_lrp), version=reply.desired_lrp.version))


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
