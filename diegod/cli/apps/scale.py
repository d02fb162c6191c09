"""`diegod app scale`: sets the instances, memory and autoscaling of an app's process types."""

import re
from typing import Annotated

import typer

from diegod.cli.apps.group import app
from diegod.cli.definition.autoscale_flags import AutoscaleFlags
from diegod.cli.definition.flags import memory_of
from diegod.cli.lrp.group import print_changed
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.changes import scale_app
from diegod.deploy.apps.naming import app_name
from diegod.specs.apps.procfile import WEB

_COUNT = re.compile(r"(?:([^=]+)=)?([0-9]{1,9})")


@verb(app, "scale", finds_names=True, common="-m -d --min-instances --max-instances --target-cpu")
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
            "--memory",
            metavar="SIZE",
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
    edit = autoscale.apply if autoscale.is_given else None
    async with client_for(session, "app", app_name(name)) as client:
        with cancelled_by_sigterm():
            scaled = await scale_app(
                session,
                client,
                name,
                counts or {process: None},
                memory_mb=memory_mb,
                autoscale=edit,
            )
    print_changed(session, scaled)


def _split(words: list[str], process: str) -> tuple[str, dict[str, int]]:
    is_count = bool(words) and ("=" in words[0] or (len(words) == 1 and words[0].isdecimal()))
    name, *rest = ["", *words] if is_count or not words else words
    counts = {}
    for word in rest:
        if (found := _COUNT.fullmatch(word)) is None:
            raise CliError(f'"{word}" is not TYPE=N, such as web=3', USAGE)
        counts[found[1] or process] = int(found[2])
    return app_name(name), counts
