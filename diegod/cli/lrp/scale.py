"""`diegod lrp scale`: sets the number of instances of an LRP, or its autoscaling policy."""

from copy import deepcopy
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.definition.autoscale_flags import AutoscaleFlags
from diegod.cli.lrp.group import NameArgument, app, print_changed
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.workloads import find_lrp
from diegod.models.lifecycle.autoscaling import policy_text, within_bounds
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.network.workload_names import name_of
from diegod.status.workload_texts import instances_text
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod lrp scale"


@verb(app, "scale", finds_names=True)
async def scale(
    session: Session,
    name: NameArgument,
    autoscale: AutoscaleFlags,
    instances: Annotated[
        int | None, typer.Argument(metavar="[N]", min=0, help="New number of instances.")
    ] = None,
) -> None:
    """Set the number of instances (replicas) of an LRP.

    With --max-instances and a target, the number follows the load. N must then be within the
    bounds, and autoscaling continues from it. No running instance is replaced.

    Examples:
        # Run five instances
        diegod lrp scale web 5

        # Run 2 to 10 instances, each at about 70% of one CPU
        diegod lrp scale web --min-instances 2 --max-instances 10 --target-cpu 70

        # Disable autoscaling, and run three instances
        diegod lrp scale web 3 --no-autoscale
    """
    if instances is None and not autoscale.is_given:
        raise CliError("specify the number of instances, or an autoscaling flag", USAGE)
    async with session.client() as client:
        before = after = (await find_lrp(client, name, _CAUSE)).desired_lrp
        if autoscale.is_given:
            after = await _change_policy(session, client, before, autoscale, instances)
        if instances is not None:
            after = await client.lrps.scale(
                after.process_guid,
                instances,
                expected_revision=after.provenance.revision,
                cause=_CAUSE,
            )
    if instances is not None or after.instances != before.instances:
        session.say(f"{after.process_guid}: {before.instances} → {instances_text(after.instances)}")
    _report_policy(session, before, after, autoscale)
    print_changed(session, [after])


async def _change_policy(
    session: Session,
    client: "Client",
    lrp: DesiredLrp,
    flags: AutoscaleFlags,
    instances: int | None,
) -> DesiredLrp:
    new = deepcopy(lrp.definition)
    new.instances = latest_instances(lrp)
    flags.apply(new)
    admitted(new)
    is_bounded = instances is not None and new.HasField("autoscale")
    if is_bounded and instances != max(1, within_bounds(new.autoscale, instances or 0)):
        raise CliError(f"{instances} is not within --min-instances and --max-instances", USAGE)
    return await store(session, client, new, at=lrp.provenance.revision, cause=_CAUSE)


def _report_policy(
    session: Session, before: DesiredLrp, after: DesiredLrp, flags: AutoscaleFlags
) -> None:
    name = name_of(after)
    if flags.is_given and after.HasField("waiting"):
        session.say(f"{name}: the policy applies when its waiting version starts")
    elif flags.is_given and after.HasField("autoscale"):
        session.say(f"{name} is autoscaled: {policy_text(after.autoscale)}")
    elif after.HasField("autoscale"):
        session.say(
            f"{name} is autoscaled ({policy_text(after.autoscale)}), so the number can change "
            "again. To prevent that, add --no-autoscale"
        )
    elif before.HasField("autoscale"):
        session.say(f"{name} is no longer autoscaled, and has {instances_text(after.instances)}")
