"""Resolves a reference to one running container: `web/0`, an LRP with one instance, or a task."""

from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import NOT_FOUND, USAGE, CliError
from diegod.deploy.lookup.refs import named, split_instance
from diegod.deploy.lookup.subject import LRP, TASK, Subject, find
from diegod.deploy.lookup.workloads import check_domain
from diegod.models.network.workload_names import name_of
from diegod.status.workload_texts import instance_ref
from diegod.v1.record_pb2 import ActualLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client


async def find_running(client: "Client", ref: str, command: str) -> Task | ActualLrp:
    """Return the running container for `command`. A name prefix is not accepted.

    Raises CliError: not found, not running (3), or more than one (2).
    """
    subject = await find_workload(client, ref, command)
    if subject.task is not None:
        return subject.task
    assert subject.lrp is not None
    return _instance(subject, subject.lrp.desired_lrp.process_guid)


async def find_workload(client: "Client", ref: str, command: str) -> Subject:
    """Return a running task or an LRP, by its complete name. Raises CliError."""
    subject = await find(client, ref, (TASK, LRP))
    typed = split_instance(ref.removeprefix(f"{subject.kind}:"))[0]
    if subject.task is not None:
        task = subject.task
        named(typed, [task.task_guid, name_of(task)], "task", command)
        check_domain(client, task, command)
        if task.HasField("array"):
            name = name_of(task)
            raise CliError(f"{name} is an array: specify an element, as {name}_INDEX", NOT_FOUND)
        if task.state != Task.RUNNING:
            state = Task.State.Name(task.state)
            raise CliError(f"task {task.task_guid} is not running ({state})", NOT_FOUND)
        return subject
    assert subject.lrp is not None
    lrp = subject.lrp.desired_lrp
    named(typed, [lrp.process_guid, name_of(lrp)], "LRP", command)
    check_domain(client, lrp, command)
    return subject


def _instance(subject: Subject, guid: str) -> ActualLrp:
    running = [row for row in subject.instances if row.state == ActualLrp.RUNNING]
    if not running:
        what = guid if subject.index is None else f"{guid}/{subject.index}"
        raise CliError(f"{what} is not running. See diegod lrp ps {guid}", NOT_FOUND)
    if len({row.index for row in running}) > 1:
        refs = ", ".join(instance_ref(row) for row in running[:5])
        raise CliError(f"{guid} has {len(running)} instances. Specify one: {refs}", USAGE)
    return running[0]
