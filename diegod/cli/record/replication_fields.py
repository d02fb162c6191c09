"""The lines about replication in `volume show` and `status`."""

from collections.abc import Iterator, Sequence

from diegod.models.quantities import seconds_text
from diegod.models.replication.directories import is_failing_over
from diegod.models.replication.promotion import FailoverStage, judge_promotion
from diegod.models.replication.text import unavailable_state
from diegod.status import replicas
from diegod.status.replicas import IsPresent
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus
from diegod.views.records import since

Fields = Iterator[tuple[str, str]]
_NAMED_MAX = 5


def option_fields(volume: Volume, is_present: IsPresent) -> Fields:
    if volume.replicas > 1:
        yield "copies", replicas.copies_text(volume, is_present)
        yield "max loss", seconds_text(volume.max_loss_ms)


def directory_fields(
    status: VolumeStatus, folder: VolumeFolder, is_present: IsPresent, now: float
) -> Fields:
    volume, state = status.volume, folder.replication
    if not state.active:
        if volume.replicas > 1:
            yield "conversion", f"failed: {state.problem}" if state.problem else "in progress"
        return
    measured = replicas.measurement_of(status, folder.index)
    yield "path", measured.path
    yield "writer generation", str(state.generation or "")
    for replica in state.replicas:
        yield "replica", replicas.replica_text(replica, measured, is_present)
    if is_failing_over(folder) and folder.folder_id:  # other domains cannot see the offers
        verdict = judge_promotion(volume, folder, is_present, now)
        text = f"the directory {replicas.failover_text(volume, folder, verdict)}"
        if verdict.stage is FailoverStage.LOSS_TOO_HIGH:
            text += f". To proceed: {replicas.failover_command(volume, folder.index)} --accept-loss"
        yield "failover", text
    elif unavailable := unavailable_state(folder):
        yield "state", f"the directory {unavailable}"
    if state.HasField("last_failover"):
        last = state.last_failover
        yield "last failover", f"{since(last.at, now)} ago, it {replicas.promotion_text(last)}"


def set_aside_fields(volume: Volume, now: float) -> Fields:
    for each in volume.set_aside:
        fix = f"To delete it: diegod volume discard {volume.name} {each.id}"
        yield (
            "set aside",
            f"{each.id}: writer generation {each.generation} of directory {each.index}, on "
            f"{each.cell_id} for {since(each.since, now)}, in {each.path}. "
            f"{'It is being deleted' if each.discarding else fix}",
        )


def summary_fields(statuses: Sequence[VolumeStatus], status: GetStatusReply) -> Fields:
    """Summarize `statuses`, which must contain only replicated volumes."""
    lags = [
        (lag_ms, each.volume.name)
        for each in statuses
        if (lag_ms := replicas.highest_lag_ms(each)) is not None
    ]
    if lags:
        lag_ms, name = max(lags)
        yield (
            "volumes",
            f"{len(statuses)} replicated, highest lag {replicas.lag_text(lag_ms)} ({name})",
        )
    elif statuses:
        yield "volumes", f"{len(statuses)} replicated"
    if unready := status.failover.unready:
        more = " and others" if unready[_NAMED_MAX:] else ""
        yield "failover", f"would NOT work now for {', '.join(unready[:_NAMED_MAX])}{more}"
    elif status.failover.ready:
        yield "failover", "would work now"
