"""`diegod app previews`: lists, enables and disables the previews of an app's branches."""

from typing import Annotated

import typer

from diegod.cli.apps.config_flags import ConfigFlags, GrantOption, grant_answer
from diegod.cli.apps.group import AppArgument, app
from diegod.cli.apps.manifest_flags import VarOption
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.naming import app_name
from diegod.deploy.lookup.workloads import caller_domain
from diegod.v1.git_pb2 import GitPreviews, GitReply
from diegod.views.git import listed_previews, preview_view


@verb(app, "previews", finds_names=True, common="--branch --expires --off -e --secret --route")
async def previews(
    session: Session,
    name: AppArgument = "",
    *,
    branch: Annotated[
        list[str] | None,
        typer.Option(
            "--branch",
            metavar="PATTERN",
            help="Enable previews for the branches that match, such as 'feature/*' (repeatable).",
        ),
    ] = None,
    expires: Annotated[
        str,
        typer.Option(
            "--expires",
            metavar="DURATION",
            help="Remove a preview this long after its last commit (default: unchanged, or 7d).",
        ),
    ] = "",
    off: Annotated[
        bool, typer.Option("--off", help="Disable the previews, and remove them with their data.")
    ] = False,
    yes: YesOption = False,
    grant: GrantOption = False,
    var: VarOption = None,
    config_flags: ConfigFlags,
) -> None:
    """List or enable the previews of an app's branches.

    A preview is a separate app with its own URL and an empty database. It has none of the app's
    variables, secrets, data, routes or schedules, and cannot connect to other domains or to private
    addresses. It is removed with its data when its branch is deleted or it expires. It has the
    allow-lists and passwords of the app's routes, and rejects all clients if the app has no route.

    Only an admin can use the flags. They apply to the next deployment of each preview.

    Examples:
        # Give each feature branch a preview
        diegod app previews shop --branch 'feature/*' -e SECRET_KEY=preview

        # Use your own wildcard host name
        diegod app previews shop --route '*.preview.example.com'
    """
    from diegod.deploy.git.previews import enable_previews  # slow to import

    given = GitPreviews(patterns=branch, variables=ManifestOptions(var=var or ()).variables())
    given.expires_in_ms = duration_ms("--expires", expires) if expires else 0
    if (config := config_flags.config(session)).ListFields():
        given.config.CopyFrom(config)
    given.unset.extend(config_flags.unset or ())
    is_change = bool(given.ByteSize() or grant)
    if off and is_change:
        raise CliError("--off cannot be used with settings for the previews", USAGE)
    async with client_for(session, "app", app_name(name)) as client:
        name, domain = app_name(name), caller_domain(client)
        reply = await client.git.get(name, domain=domain)
        if off:
            if not is_agreed(f"Remove the previews of {name}, with their data?", yes=yes):
                raise CliError("nothing was changed", FAILED)
            cause = "diegod app previews --off"
            reply = await client.git.set_previews(name, None, domain=domain, cause=cause)
        elif is_change:
            if not (branch or reply.connection.previews.patterns):
                raise CliError("select the branches with --branch, such as 'feature/*'", USAGE)
            answer = grant_answer(grant)
            await enable_previews(session, client, reply.connection, given, answer)
            reply = await client.git.poll(name, domain=domain)
    _print(session, reply)


def _print(session: Session, reply: GitReply) -> None:
    connection, rows = reply.connection, listed_previews(reply.connection)
    if patterns := " or ".join(connection.previews.patterns):
        domain = connection.previews.domain
        session.say(f"branches that match {patterns} get a preview in domain {domain}")
    else:
        session.say("previews are disabled. An admin can enable them with --branch PATTERN")
    if others := len(connection.preview_branches) - len(rows):
        session.say(f"branches without a preview until their next commit: {others}")
    if reply.preview_access:
        session.say(f"note: {reply.preview_access}")
    if why := reply.obstacle or reply.preview_obstacle or reply.poll_error:
        session.warn(f"warning: new commits are not deployed: {why}")
    print_rows(session, preview_view(connection, session.clock.wall()), rows)
