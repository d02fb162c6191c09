"""Waits until the instances of an LRP have started."""

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.status.rollout.progress import RolloutProgress
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp


def await_rollout(work: DatabaseWork, lrp: DesiredLrp, *, needs_cell: bool = True) -> Steps[None]:
    """Raise DeployError if this version fails. A later one from `lrp update` takes its place.

    Unless it `needs_cell`, an instance that cannot be placed is a failure.
    """
    progress, seen = RolloutProgress(lrp, work.now), dict[str, ActualLrp]()
    while row := work.state.desired_lrp(lrp.process_guid):
        if row.version > progress.version and not row.rollout.rolled_back:
            progress, seen = RolloutProgress(row, work.now), {}
        rows = {each.instance_guid: each for each in work.state.instances(row.process_guid)}
        changes = [Change(desired_lrp=row, verb=Change.CHANGED)]
        changes += (Change(actual_lrp=seen[x], verb=Change.REMOVED) for x in seen if x not in rows)
        changes += (Change(actual_lrp=each, verb=Change.CHANGED) for each in rows.values())
        for change in changes:
            progress.observe(change, work.now)
        seen, result = rows, progress.verdict(work.now)
        if result is None:
            yield Wait(progress.state() and f"{name_of(row)} {progress.state()}")
        elif result.failure is Reason.NOT_PLACED and needs_cell:
            yield blocked(DeployError(result.failure, result.message))
        else:
            result.check()
            return None if result.runs else work.note(result.message)
    raise DeployError(Reason.FAILED, f"{name_of(lrp)} was removed during the wait")
