"""Releases the waiting version of an LRP once its dependencies are met."""

from diegod.internal.v1.command_pb2 import ReleaseVersion
from diegod.scheduler.core.convergence.dependencies import version_waits_for
from diegod.scheduler.core.convergence.repairs import RepairPlanner
from diegod.scheduler.core.decision import process_key
from diegod.v1.record_pb2 import DesiredLrp


def release_version(planner: RepairPlanner, desired: DesiredLrp) -> bool:
    """Return whether it is released. The LRP's other repairs then wait for the new row."""
    if not desired.HasField("waiting") or version_waits_for(planner.snapshot, desired):
        return False
    guid = desired.process_guid
    action = ReleaseVersion(process_guid=guid, row_revision=desired.provenance.revision)
    planner.decide(process_key(guid), action, "the dependencies of its new version are met")
    return True
