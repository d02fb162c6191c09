"""`diegod app promote`: releases the image of one app for another one."""

from typing import Annotated

import typer

from diegod.cli.apps.config_flags import Allow5xxOption, SkipReleaseOption
from diegod.cli.apps.group import app
from diegod.cli.apps.result import print_result
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb


@verb(app, "promote", finds_names=True)
async def promote(
    session: Session,
    source: Annotated[
        str, typer.Argument(metavar="SOURCE", help="App that was tested, as [DOMAIN/]APP.")
    ],
    target: Annotated[
        str, typer.Argument(metavar="TARGET", help="App that gets its image, as [DOMAIN/]APP.")
    ],
    no_release_command: SkipReleaseOption = False,
    allow_5xx: Allow5xxOption = False,
) -> None:
    """Release one app's image for another, without a build.

    TARGET gets the image, the commit and the commands of the current release of SOURCE. It retains
    its own variables, secrets, databases, volumes and routes, and runs the release command.

    The promotion stops if build settings or browser variables such as VITE_* differ, because the
    image contains them. It names the other differences first. `diegod app rollback` undoes it.

    Examples:
        # Release what staging runs
        diegod app promote shop-staging shop

        # Promote to an app in another domain
        diegod app promote staging/shop production/shop
    """
    from diegod.deploy.apps.promoting import promote_app  # --help does not need the builders

    async with client_for(session, "app", target) as client:
        with cancelled_by_sigterm():
            result = await promote_app(
                session,
                client,
                source,
                target,
                with_release_command=not no_release_command,
                allow_5xx=allow_5xx,
            )
        print_result(session, result)
