"""`diegod app connect` and `disconnect`: start and stop following a Git repository."""

from typing import Annotated

import typer

from diegod.cli.apps.config_flags import ConfigFlags, DatabasesOption
from diegod.cli.apps.deployments import DeploymentFlags, follow, print_reply
from diegod.cli.apps.group import AppArgument, app
from diegod.cli.apps.manifest_flags import ManifestFlags
from diegod.cli.apps.repository_flags import RepositoryFlags
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name, valid_app_name
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.v1.git_pb2 import ConnectGitRequest, GitConnection, GitPushFlags, GitReply


@verb(app, "connect", finds_names=True, common="--branch --path --token-stdin --db -e --route -v")
async def connect(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="APP", help="Name of the app, which may be new.")],
    url: Annotated[
        str,
        typer.Argument(
            metavar="[URL]", help="SSH or HTTPS address of the repository (default: unchanged)."
        ),
    ] = "",
    *,
    repository: RepositoryFlags,
    databases: DatabasesOption = None,
    config_flags: ConfigFlags,
    manifest_flags: ManifestFlags,
    flags: DeploymentFlags,
) -> None:
    """Deploy an app on each push to a Git branch.

    The cluster polls the branch each minute, and deploys a new commit as `diegod push` would. For
    SSH, the command prints a deploy key, and waits until you have added it to the repository. It
    then follows the first deployment.

    A commit can use only the secrets, volumes, databases and host names that the app already has.
    To attach more, repeat the command with their flags. It also creates the databases and secrets
    that the manifest declares, except with --detach. The file of --manifest is in the app's
    directory in the repository.

    Examples:
        # Create an app with a database
        diegod app connect shop git@github.com:team/shop.git --db shop-db

        # Deploy a directory of a monorepo, over HTTPS
        diegod app connect api https://gitlab.com/team/all.git --path api --token-stdin < token

        # Show each result on its commit
        diegod app connect shop --status-token-stdin < status-token
    """
    from diegod.deploy.git.connecting import (
        await_access,
        connect_app,
        status_error,
    )  # slow to import

    if ":" in name:
        raise CliError("specify the app before the URL: diegod app connect APP URL", USAGE)
    given = GitPushFlags(unset=config_flags.unset, databases=databases)
    if (config := config_flags.config(session)).ListFields():
        given.config.CopyFrom(config)
    async with session.client() as client:
        domain = caller_domain(client)
        found = await or_none(client.git.get(valid_app_name(name), domain=domain))
        present = (found or GitReply()).connection
        if not (url := url.strip() or present.remote.url):
            raise CliError(f"{name} is not connected yet, so specify the repository's URL", USAGE)
        if url != present.remote.url and not _may_remove_previews(present, yes=False):
            raise CliError("nothing was changed", FAILED)
        request = ConnectGitRequest(
            domain=domain,
            name=name,
            remote=repository.remote(url),
            statuses=repository.statuses(),
            disable_statuses=repository.no_status,
            source=present.source,
            flags=given,
            request=flags.request() if flags.request().ByteSize() else None,
            cause="diegod app connect",
        )
        repository.apply(request.source, manifest_flags)
        reply = await connect_app(session, client, request, present, repository.host_key)
        _print_setup(session, reply)
        if not flags.detach:
            reply = await await_access(session, client, reply.connection)
            if request.statuses.ByteSize() and (why := await status_error(client, reply)):
                session.warn(f"warning: cannot post a commit's status: {why}")
        await follow(session, client, reply, flags, provides=True)


def _print_setup(session: Session, reply: GitReply) -> None:
    connection = reply.connection
    session.say(f"app {connection.app} follows {connection.remote.url}")
    if connection.public_key and not connection.branch.deployments:
        session.say("Add this key to the repository's deploy keys, without write access:")
        if session.output in (Output.TABLE, Output.WIDE):
            print(connection.public_key, flush=True)
        else:
            session.say(connection.public_key)
    if reply.webhook_url:
        session.say(f"Optional, to deploy sooner: add a webhook for pushes to {reply.webhook_url}")
        session.say(f"with the secret {connection.webhook_secret}")


def _may_remove_previews(connection: GitConnection, *, yes: bool) -> bool:
    question = f"This disables the previews of {connection.app}, and deletes their data. Continue?"
    return not connection.previews.patterns or is_agreed(question, yes=yes)


@verb(app, "disconnect", finds_names=True)
async def disconnect(session: Session, name: AppArgument = "", yes: YesOption = False) -> None:
    """Stop deploying an app from Git.

    The app continues to run. The cluster cancels a deployment in progress, deletes the deploy key
    or token, and removes the previews with their data.

    Examples:
        # Return to diegod push
        diegod app disconnect shop
    """
    async with session.client() as client:
        name, domain = app_name(name), caller_domain(client)
        reply = await client.git.get(name, domain=domain)
        if not _may_remove_previews(reply.connection, yes=yes):
            raise CliError("nothing was changed", FAILED)
        await client.git.disconnect(name, domain=domain, cause="diegod app disconnect")
    session.say(f"app {name} no longer follows {reply.connection.remote.url}")
    print_reply(session, reply)
