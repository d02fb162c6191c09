"""The task of `db restore`, and the schedule of the trial restore."""

from datetime import datetime, timedelta

from diegod.database_tools import layout
from diegod.models.databases.names import (
    secret_name,
    trial_name,
    volume_name,
)
from diegod.models.databases.servers import TOOLS_FILE, tool_command, tools_version
from diegod.models.limits import DAY_MS, MINUTE_MS
from diegod.models.network.workload_names import name_of
from diegod.specs.databases.definitions import tool_task
from diegod.v1 import definition_pb2 as d
from diegod.v1.record_pb2 import Volume

_MEMORY_MB = 192
#: A small reservation lets the trial run on a nearly full cell.
_TRIAL_RESERVED_MB = 16


def restore_guid(volume: Volume) -> str:
    return f"db-restore-{volume.volume_id}"


def restore_task(
    source: str, volume: Volume, rootfs: str, moment: datetime | None, *, mounts_source: bool
) -> d.TaskDefinition:
    """Return the task that restores into `volume`, the new database's volume.

    Without a target time, it replays the complete archive.
    """
    target = [f"{moment.timestamp():.6f}"] if moment else []
    task = tool_task(volume.domain, rootfs, _MEMORY_MB, tool_command("restore", "new", *target))
    task.task_guid, task.result_file = restore_guid(volume), layout.RESULT_FILE
    task.secrets.add(name=secret_name(source), path=layout.SECRETS)
    task.volume_mounts.add(path=layout.VOLUME, volume=volume.name)
    if mounts_source:
        name = volume_name(volume.domain, source)
        task.volume_mounts.add(path=layout.SOURCE_VOLUME, volume=name, read_only=True)
    return task


def trial_schedule(
    server: d.LrpDefinition, created_at: datetime, *, has_quota: bool
) -> d.TaskScheduleDefinition:
    """Return the trial restore's schedule. It first runs an hour after `created_at` (UTC)."""
    domain, name = server.domain, name_of(server)
    task = tool_task(domain, server.rootfs, _MEMORY_MB, tool_command("restore", "trial"))
    if not has_quota:  # with a quota, the limit equals the reservation
        task.memory_mb, task.container.memory_limit_mb = _TRIAL_RESERVED_MB, _MEMORY_MB
    if tools_version(server) > tools_version(task):  # a later client has updated the server
        task.volume_mounted_files[0].CopyFrom(
            next(each for each in server.volume_mounted_files if each.path == TOOLS_FILE)
        )
    task.priority = task.cpu_weight = 1
    task.start_deadline_ms = task.execution_timeout_ms = DAY_MS
    task.retention_ms = 7 * DAY_MS
    task.secrets.add(name=secret_name(name), path=layout.SECRETS)
    task.volume_mounts.add(path=layout.VOLUME, volume=volume_name(domain, name))
    task.volume_mounts.add(path=layout.TRIAL_DIRECTORY, ephemeral=True)
    first = created_at + timedelta(hours=1)
    return d.TaskScheduleDefinition(
        name=trial_name(domain, name),
        domain=domain,
        cron=f"{first.minute} {first.hour} * * {first.isoweekday() % 7}",
        late_ms=6 * DAY_MS,
        retries=2,
        retry_backoff_ms=60 * MINUTE_MS,
        task=task,
    )
