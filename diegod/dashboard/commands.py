"""Lists the commands that the page suggests for a record. Pure.

They are built only from names and states, never from free text: output from a container must not
become a command that a user copies.
"""

import shlex
from collections.abc import Iterator, Sequence

from diegod.deploy.databases.summary import DatabaseSummary
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Rollout, Task, TaskSchedule, Volume
from diegod.views.databases import NEXT_STEPS

#: A description, and the arguments after `diegod`.
Command = tuple[str, tuple[str, ...]]


def command_line(words: tuple[str, ...], context: str | None = None) -> str:
    return in_context(shlex.join(("diegod", *words)), context)


def in_domain(words: tuple[str, ...], domain: str) -> tuple[str, ...]:
    """Add -d, because a guid may also be the name of another record in the caller's domain."""
    position = 1 if words[0] in ("exec", "logs") else 2
    return (*words[:position], "-d", domain, *words[position:]) if domain else words


def in_context(line: str, context: str | None) -> str:
    """Add --context to a command, if the page shows a cluster other than the current one."""
    chosen = f"diegod --context {shlex.quote(context)} " if context else "diegod "
    return line.replace("diegod ", chosen, 1) if line.startswith("diegod ") else line


def of_lrp(lrp: DesiredLrp) -> Iterator[Command]:
    guid, state = lrp.process_guid, lrp.rollout.state
    if lrp.removing:
        return
    if lrp.stopped:
        yield "start it", ("lrp", "start", guid)
        yield "remove it", ("lrp", "rm", guid)
        return
    if state == Rollout.CANARIES:
        yield "promote the canaries", ("lrp", "promote", guid)
    if state == Rollout.PAUSED and not lrp.counts.crashed:
        yield "resume the rollout", ("lrp", "resume", guid)
    if state == Rollout.ROLLING:
        yield "pause the rollout", ("lrp", "pause", guid)
    if lrp.version > 1:
        yield "roll back to the previous definition", ("lrp", "rollback", guid)
    yield "add an instance", ("lrp", "scale", guid, str(lrp.instances + 1))
    yield "replace every instance", ("lrp", "restart", guid)
    yield "follow its logs", ("logs", "-f", f"lrp:{guid}")
    yield "stop it, and keep its definition", ("lrp", "stop", guid)


def of_instance(row: ActualLrp) -> Iterator[Command]:
    ref = f"{row.process_guid}/{row.index}"
    if row.state == ActualLrp.RUNNING:
        yield "open a shell", ("exec", "-it", ref, "--", "sh")
    yield "follow its logs", ("logs", "-f", ref)
    yield "replace it", ("lrp", "retire", ref)


def of_task(task: Task) -> Iterator[Command]:
    guid = task.task_guid
    if task.HasField("array"):
        yield "list its elements", ("task", "ls", "--array", guid)
    elif task.state == Task.RUNNING:
        yield "open a shell", ("exec", "-it", f"task:{guid}", "--", "sh")
    if task.state in (Task.PENDING, Task.RUNNING):
        yield "cancel it", ("task", "cancel", guid)
    else:
        yield "run it again as a new task", ("task", "rerun", guid)
        yield "delete its record", ("task", "rm", guid)
    if task.cell_id:
        yield "show its logs", ("logs", f"task:{guid}")


def of_cell(cell: Cell) -> Iterator[Command]:
    cell_id = cell.cell_id
    if cell.state == Cell.MISSING:
        yield "remove it if it is permanently lost", ("cell", "rm", cell_id)
        return
    yield "show what uses its disk", ("df", "--cell", cell_id)
    if cell.cordoned or cell.HasField("drain"):
        yield "resume scheduling", ("cell", "uncordon", cell_id)
    else:
        yield "stop scheduling", ("cell", "cordon", cell_id)
    if not cell.HasField("drain"):
        yield "move all containers to other cells", ("cell", "drain", cell_id)


def of_schedule(schedule: TaskSchedule) -> Iterator[Command]:
    name = schedule.name
    yield "run it now", ("task", "dispatch", name)
    if schedule.cron and schedule.paused:
        yield "resume it", ("task", "schedule", "resume", name)
    elif schedule.cron:
        yield "pause it", ("task", "schedule", "pause", name)
    yield "show its definition", ("task", "schedule", "show", name, "-o", "yaml")


def of_volume(volume: Volume, schedules: Sequence[TaskSchedule]) -> Iterator[Command]:
    """Yield the commands for a volume. `schedules` are its backup schedules."""
    name, repository = volume.name, ("--repository", "SECRET")
    source = () if volume.local_backups else repository
    if volume.removing:
        return
    yield "show its details", ("volume", "show", name)
    if volume.replicated_by:  # the database archives to its own repository
        return
    for folder in volume.folders:
        if folder.replication.HasField("failover"):
            index = ("--index", str(folder.index)) if len(volume.folders) > 1 else ()
            yield "show what its failover would lose", ("volume", "failover", name, *index)
    for aside in volume.set_aside:
        yield f"delete set-aside data on {aside.cell_id}", ("volume", "discard", name, aside.id)
    for each in schedules:
        yield "run the scheduled backup now", ("task", "dispatch", each.name)
    if not schedules:
        yield "back it up now", ("volume", "backup", name, *source)
        yield (
            "back it up every night",
            ("volume", "backup", name, *repository, "--cron", "0 3 * * *"),
        )
    yield "list its snapshots", ("volume", "backups", name, *source)
    if volume.local_backups:
        beside = ("--to", "1 hour ago", "--as", f"{name}-old")
        yield "restore a backup into a new volume", ("volume", "restore", name, *beside)


def of_database(database: DatabaseSummary) -> Iterator[Command]:
    name, domain = database.name, ("-d", database.domain)
    if operation := database.current_operation:
        for purpose, line in (
            ("finish the operation", database.operation_command),
            ("cancel the operation", operation.cancel_command),
        ):
            if line:
                yield purpose, (*shlex.split(line)[1:],)
        if database.state in NEXT_STEPS:
            return
    if database.state in NEXT_STEPS:
        purpose, verb = NEXT_STEPS[database.state]
        yield purpose, (*verb.split(), name, *domain)
        return
    yield "open a shell", ("db", "shell", name, *domain)
    yield "connect from this machine", ("db", "connect", name, *domain)
    if not database.has_archive:
        yield "list its backups", ("volume", "backups", database.volume)


def of_project(name: str) -> Iterator[Command]:
    project = ("compose", "-p", name)
    yield "list its containers", (*project, "ps")
    yield "follow its logs", (*project, "logs", "-f")
    yield "restart its services", (*project, "restart")
    yield "stop its services", (*project, "stop")


def of_route(name: str, maintenance_target: str) -> Iterator[Command]:
    """Yield the commands for a route.

    `maintenance_target` is the host name or route for which maintenance is on, or "".
    """
    yield "show its options", ("route", "show", name)
    yield "follow its access log", ("route", "logs", name.partition("/")[0], "-f")
    if maintenance_target:
        yield "turn maintenance off", ("route", "maintenance", maintenance_target, "off")
    else:
        yield "turn maintenance on", ("route", "maintenance", name, "on")
