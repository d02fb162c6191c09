"""`diegod app deploy` and `deployments`: request, follow and list deployments from Git."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.apps.config_flags import (
    Allow5xxOption,
    GrantOption,
    NoCacheOption,
    SkipReleaseOption,
    grant_answer,
)
from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.render import print_json, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.git.following import follow_deployment
from diegod.deploy.lookup.apps import find_app
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.git.branches import find_branch
from diegod.specs.json_form import json_form
from diegod.v1.git_pb2 import GitReply, GitRequest
from diegod.views.app_summary import other_releases_text
from diegod.views.git import deployment_view, live_deployment

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod app deploy"


@dataclass(frozen=True)
class DeploymentFlags:
    no_cache: NoCacheOption = False
    no_release_command: SkipReleaseOption = False
    allow_5xx: Allow5xxOption = False
    grant: GrantOption = False
    detach: Annotated[
        bool, typer.Option("--detach", help="Return without waiting for the deployment.")
    ] = False

    def request(self) -> GitRequest:
        return GitRequest(
            no_cache=self.no_cache,
            no_release_command=self.no_release_command,
            allow_5xx=self.allow_5xx,
        )


@verb(app, "deploy", finds_names=True)
async def deploy(
    session: Session,
    name: AppArgument = "",
    *,
    branch: Annotated[
        str,
        typer.Option(
            "--branch", metavar="NAME", help="Deploy the preview of this branch, and not the app."
        ),
    ] = "",
    flags: DeploymentFlags,
) -> None:
    """Deploy the newest commit of a connected app now.

    The cluster tries each commit only once. Use this command to repeat a failed commit, or to undo
    a rollback. The deployment runs in the cluster, and continues after Ctrl-C.

    Examples:
        # Try again without the dependency cache
        diegod app deploy shop --no-cache
    """
    async with client_for(session, "app", app_name(name)) as client:
        name, domain = app_name(name), caller_domain(client)
        reply = await client.git.deploy(
            name, domain=domain, branch=branch, options=flags.request(), cause=_CAUSE
        )
        await follow(session, client, reply, flags, branch)


async def follow(
    session: Session,
    client: "Client",
    reply: GitReply,
    flags: DeploymentFlags,
    branch: str = "",
    *,
    provides: bool = False,
) -> None:
    """Follow a deployment. `provides`: create the databases and secrets that its commit declares.

    Only its task can read the source, so that and the builder grant follow the task's failure.
    """
    from diegod.deploy.apps.builder_grant import offer_builder  # slow to import
    from diegod.deploy.git.connecting import provide_declared

    name, domain = reply.connection.app, reply.connection.domain
    target = find_branch(reply.connection, branch) or reply.connection.branch
    if flags.detach:
        if flags.grant:
            await offer_builder(session, client, target.domain, grant_answer(grant=True))
        print_reply(session, reply)
        return
    last, answer = (
        await follow_deployment(session, client, reply, branch),
        grant_answer(flags.grant),
    )
    if last.result.needs_builder and await offer_builder(session, client, target.domain, answer):
        reply = await client.git.deploy(
            name, domain=domain, branch=branch, options=flags.request(), cause=_CAUSE
        )
        last = await follow_deployment(session, client, reply, branch)
    if provides and last.result.HasField("needs"):
        connection = (await client.git.get(name, domain=domain)).connection
        reply = await provide_declared(session, client, connection, last.result.needs)
        last = await follow_deployment(session, client, reply)
    if why := last.result.failure_reason:
        raise CliError(f"commit {last.commit.id[:7]} is not deployed: {why}", FAILED)
    print_reply(session, await client.git.get(name, domain=domain))
    for url in last.result.urls if session.output in (Output.TABLE, Output.WIDE) else ():
        print(url)


def print_reply(session: Session, reply: GitReply) -> None:
    """Print the connection if -o has selected a format for programs."""
    if session.output is Output.NAME:
        print(reply.connection.app)
    elif session.output in (Output.JSON, Output.YAML):
        (print_json if session.output is Output.JSON else print_yaml)(json_form(reply))


@verb(app, "deployments", finds_names=True)
async def deployments(session: Session, name: AppArgument = "") -> None:
    """List an app's deployments from Git, newest first.

    LIVE marks the commit that serves. The cluster retains the last 20. `diegod logs TASK` prints
    the log of one.

    Examples:
        # Find out whether the last commit is deployed
        diegod app deployments shop
    """
    async with client_for(session, "app", app_name(name)) as client:
        reply = await client.git.get(app_name(name), domain=caller_domain(client))
        found = await find_app(client, app_name(name))
    if why := reply.obstacle or reply.poll_error:
        session.warn(f"warning: new commits are not deployed: {why}")
    branch = reply.connection.branch
    if mixed := other_releases_text(found.app):
        session.warn(f"warning: {mixed}")
    live = None if mixed else live_deployment(branch, found.current_release)
    print_rows(session, deployment_view(session.clock.wall(), live), branch.deployments)
