"""`diegod app scale`: sets the instances, memory and autoscaling of an app's process types."""

import re
from collections.abc import Collection
from copy import deepcopy
from typing import Annotated

import typer

from diegod.cli.apps.deployment.locked_app import LockedApp
from diegod.cli.apps.deployment.locking import locked_app
from diegod.cli.apps.deployment.releasing import Deployment, copy_of
from diegod.cli.apps.deployment.rollout import store_lrp
from diegod.cli.apps.group import app
from diegod.cli.apps.lookup import find_app, find_process
from diegod.cli.apps.naming import app_name
from diegod.cli.definition.autoscale_flags import AutoscaleFlags
from diegod.cli.definition.flags import admitted, memory_of
from diegod.cli.lrp.store import watched
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.models.lifecycle.autoscaling import policy_text
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.record_pb2 import DesiredLrp

_COUNT = re.compile(r"(?:([^=]+)=)?([0-9]{1,9})")


@verb(app, "scale", finds_names=True)
async def scale(
    session: Session,
    words: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[APP] [TYPE=N...]",
            help="Name of the app (default: the app of the current directory), and the number of "
            "instances of each process type. N alone is for --process.",
        ),
    ] = None,
    *,
    process: Annotated[
        str,
        typer.Option(
            "--process", metavar="TYPE", help="Process type to change if no TYPE=N is specified."
        ),
    ] = WEB,
    memory: Annotated[
        str,
        typer.Option(
            "-m",
            "--memory-mb",
            metavar="MB",
            help="Memory limit of each instance, in MB or with a unit, such as 1g "
            "(default: unchanged).",
        ),
    ] = "",
    autoscale: AutoscaleFlags,
) -> None:
    """Set the instances, memory or autoscaling of an app.

    Pushes retain these settings. A new memory limit creates a release, and replaces the instances.

    Examples:
        # Run three web instances and two workers
        diegod app scale shop web=3 worker=2

        # Give each worker 1 GB of memory
        diegod app scale shop --process worker -m 1g

        # Run 2 to 10 web instances, each with about 50 requests per second
        diegod app scale shop --min-instances 2 --max-instances 10 --target-rps 50
    """
    name, counts = _split(words or [], process)
    memory_mb = memory_of(memory) if memory else None
    if not (counts or memory or autoscale.is_given):
        raise CliError("specify TYPE=N, such as web=3, or -m, or an autoscaling flag", USAGE)
    types = list(counts) or [process]
    async with session.client() as client:
        async with locked_app(session, client, name, "app scale") as locked:
            lrps = await _lrps(locked, types)
            if memory_mb is not None:
                await _set_memory(locked, types, memory_mb)
                lrps = await _lrps(locked, types)
            scaled = [await _scale(locked, lrps[t], counts.get(t), autoscale) for t in types]
        await watched(session, client, scaled, detach=False)


def _split(words: list[str], process: str) -> tuple[str, dict[str, int]]:
    is_count = bool(words) and ("=" in words[0] or (len(words) == 1 and words[0].isdecimal()))
    name, *rest = ["", *words] if is_count or not words else words
    counts = {}
    for word in rest:
        if (found := _COUNT.fullmatch(word)) is None:
            raise CliError(f'"{word}" is not TYPE=N, such as web=3', USAGE)
        counts[found[1] or process] = int(found[2])
    return app_name(name), counts


async def _lrps(locked: LockedApp, types: Collection[str]) -> dict[str, DesiredLrp]:
    """Return the LRPs of these process types, with their definitions. Raises CliError."""
    found = await find_app(locked.client, locked.name)
    guids = {each: find_process(found, each).process_guid for each in types}
    return {each: (await locked.client.lrps.get(guids[each])).desired_lrp for each in types}


async def _set_memory(locked: LockedApp, types: Collection[str], memory_mb: int) -> None:
    current, flags = locked.require_release(), AppConfig()
    release = copy_of(current, f"scale to {memory_mb} MB")
    for process in release.config.processes:
        if process.type in types:
            process.memory_mb = memory_mb
            flags.processes.add(type=process.type, memory_mb=memory_mb)
    await Deployment(locked, release, current.config, flags).deploy(with_release_command=False)


async def _scale(
    locked: LockedApp, lrp: DesiredLrp, instances: int | None, autoscale: AutoscaleFlags
) -> DesiredLrp:
    if autoscale.is_given:
        definition = deepcopy(lrp.definition)
        definition.instances = lrp.instances
        autoscale.apply(definition)
        admitted(definition)
        lrp = await store_lrp(locked, definition)
    if instances is not None:
        lrp = await locked.client.lrps.scale(
            lrp.process_guid, instances, cause=locked.cause, app_lock_token=locked.lock.token
        )
    if lrp.HasField("autoscale"):
        locked.session.say(f"{name_of(lrp)} is autoscaled: {policy_text(lrp.autoscale)}")
    return lrp
