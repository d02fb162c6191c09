"""Fetches an LRP's current state and plans a change to it. `specs/plan.py` computes the plan."""

from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.checks.cluster_support import check_format, name_conflict
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.definitions.image_reference import is_same_image
from diegod.models.definitions.in_place import changed_in_place
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.route_options import keep_redirects
from diegod.models.network.routes import new_route_problems
from diegod.models.network.workload_names import distinct_name, name_of, set_identity
from diegod.models.validation.admission import fill_defaults
from diegod.models.validation.former_defaults import is_same_document
from diegod.specs.plan import Plan, plan
from diegod.v1.definition_pb2 import LrpDefinition, Routes

if TYPE_CHECKING:
    from diegod.client import Client


async def lrp_plan_of(client: "Client", definition: LrpDefinition, *, starts: bool = False) -> Plan:
    """Plan this definition against the LRP's current state.

    `starts`: the command also starts the LRP if it is stopped.
    """
    await check_format(client, [definition])
    found = await stored_lrp(client, definition)
    definition = deepcopy(definition)
    if found is not None and not distinct_name(definition):
        set_identity(definition, found.desired_lrp.process_guid, found.desired_lrp.name)
    routes_before = found.desired_lrp.definition.routes if found else Routes()
    keep_redirects(definition.routes, routes_before)  # as the BBS does
    new = deepcopy(definition)
    fill_defaults(new)
    if problems := [*new_route_problems("routes", new.routes, routes_before)]:
        raise DeployError(
            Reason.INVALID_REQUEST, f"{name_of(new)} is not valid", [str(each) for each in problems]
        )
    if found is None:
        return replace(plan(None, (), new), refusal=await name_conflict(client, new))
    stored = found.desired_lrp.definition
    if is_same_image(stored.rootfs, new.rootfs):  # the BBS keeps the digest
        new.rootfs = stored.rootfs
    if starts:
        found.desired_lrp.stopped = False
    if is_same_document(stored, definition):
        asked, new = new, deepcopy(stored)
        new.instances = asked.instances
        new.ClearField("autoscale")
        if asked.HasField("autoscale"):
            new.autoscale.CopyFrom(asked.autoscale)
    elif (in_place := changed_in_place(stored, definition)) is not None:
        new = in_place
    return plan(found.desired_lrp, list(found.instances), new)
