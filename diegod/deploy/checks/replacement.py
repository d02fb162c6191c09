"""Describes what an LRP loses when a new definition replaces its whole definition. Pure."""

from collections.abc import Iterator
from copy import deepcopy

from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.network.routes import claims
from diegod.models.validation.defaults import fill_defaults
from diegod.specs.definition_diff import differences
from diegod.status.workload_texts import instances_text
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

#: Fields that are described by their entries, or that every definition sets.
_DESCRIBED = ("instances", "routes", "volume_mounts", "process_guid", "name", "domain", "rootfs")


def lost_settings(before: DesiredLrp, definition: LrpDefinition) -> Iterator[str]:
    """Yield each setting that `before` has and that the definition omits."""
    old, new, defaults = before.definition, deepcopy(definition), LrpDefinition()
    fill_defaults(new)
    fill_defaults(defaults)
    if (fewer := latest_instances(before) - new.instances) > 0 and not new.HasField("autoscale"):
        yield f"{instances_text(fewer)} of {latest_instances(before)}"
    yield from (f"the route {e}" for e in claims(old.routes) if e not in claims(new.routes))
    mounted = {each.path for each in new.volume_mounts}
    yield from (f"the mount at {e.path}" for e in old.volume_mounts if e.path not in mounted)
    default = {each.path: each.new for each in differences(LrpDefinition(), defaults)}
    paths = (
        each.path.partition("[")[0]
        for each in differences(old, new)
        if each.old is not None and each.new in (None, default.get(each.path))
    )
    for path in dict.fromkeys(paths):
        if path.partition(".")[0] not in (*_DESCRIBED, "action"):
            yield path
