"""Connects an app to a repository, and waits until the cluster can read it."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.apps.database_requests import existing_databases, requested_bindings
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.preflight import check_cells_run_images
from diegod.deploy.apps.resources import provide
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import grant_role, roles_of
from diegod.deploy.databases.records import find_database, list_databases
from diegod.deploy.events import StepStarted
from diegod.deploy.git.host_keys import fingerprint, scan_host_keys
from diegod.deploy.git.poller import remove_unused_poller, start_poller
from diegod.deploy.lookup.workloads import or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.git.remotes import git_server
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.apps.resources import generated_reference
from diegod.specs.databases.credentials import Binding
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.git_pb2 import ConnectGitRequest, GitConnection, GitPushFlags, GitRemote, GitReply

if TYPE_CHECKING:
    from diegod.client import Client

#: SSH servers block an address that fails to log in more often.
_RETRY_S = 10.0
_KEY_WAIT_S = 900.0
_STATUS_CHECKS, _STATUS_CHECK_S = 30, 0.5


async def connect_app(
    caller: Caller,
    client: "Client",
    request: ConnectGitRequest,
    present: GitConnection,
    host_key: str = "",
) -> GitReply:
    """Create the app if necessary. `host_key` is a fingerprint, and replaces the pinned keys."""
    check = deepcopy(request)
    check.check_only = True
    await client.git.connect(check)
    is_working = present.branch.deployments and request.remote.url == present.remote.url
    if is_working and request.source.branch not in ("", present.source.branch):
        try:
            await client.git.check_branch(
                request.name, request.source.branch, domain=request.domain
            )
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_CONFLICT:
                raise
            raise DeployError(Reason.FAILED, error.message) from None
    await check_cells_run_images(client)
    bindings = requested_bindings(caller, request.flags.databases, (), is_preview=False)
    await existing_databases(caller, client, bindings)
    server = git_server(request.remote.url)
    try:
        poller = await start_poller(caller, client, request.domain)
        if present.remote.url and git_server(present.remote.url) == server and not host_key:
            request.remote.host_keys[:] = present.remote.host_keys
        elif server.is_ssh:
            try:
                keys = await scan_host_keys(client, poller, server, host_key)
            except DomainError:
                again = await start_poller(caller, client, request.domain)
                if again.instance_guid == poller.instance_guid:
                    raise
                keys = await scan_host_keys(client, again, server, host_key)
            request.remote.host_keys[:] = keys
            for each in request.remote.host_keys:
                caller.note(f"pinned a host key of {server.host}: {fingerprint(each)}")
        await _prepare_app(caller, client, request.name, bindings)
        reply = await client.git.connect(request)
    except DomainError:
        with suppress(DomainError):
            await remove_unused_poller(client, request.domain)
        raise
    # The leader removes the poller of a domain without a connection, such as soon after `app rm`.
    await start_poller(caller, client, request.domain)
    return reply


async def _prepare_app(
    caller: Caller, client: "Client", name: str, bindings: Sequence[BindingRequest]
) -> None:
    """Create the app and its database roles, which a deployment's credential cannot do."""
    if bindings or not await or_none(client.apps.get(name, domain=client.domain)):
        async with locked_app(caller, client, name, "app connect", create=True) as app:
            for each in bindings:
                database = await find_database(client, each.database)
                await grant_role(
                    caller, app.client, database, Binding(database.name, name), app.cause
                )


async def provide_declared(
    caller: Caller, client: "Client", connection: GitConnection, needs: AppConfig
) -> GitReply:
    """Create and attach what a commit has declared, and request its deployment.

    A commit's author must not gain another app's database, so that needs the operator's --db.
    """
    name, flags = connection.app, GitPushFlags(databases=connection.flags.databases)
    known = {each.name: each for each in await list_databases(client, connection.domain)}
    for each in needs.databases:
        flag = f"{each.name}={each.variable}".rstrip("=") + f":{each.scheme}".rstrip(":")
        found = known.get(each.name)
        if found and found.record.declared_by != name and not roles_of(found, name):
            why = f"the commit declares the database {each.name}, which already exists"
            fix = f"To give it to {name}, repeat the command with --db {flag}"
            raise DeployError(Reason.RESOURCE_EXISTS, f"{why}. {fix}")
        flags.databases.append(flag)
    flags.config.secrets.extend(
        generated_reference(name, x.variable) for x in needs.generated_secrets
    )
    flags.config.default_variables.extend(needs.default_variables)
    async with locked_app(caller, client, name, "app connect") as app:
        app.step("Providing what the commit declares, and deploying it again")
        await provide(app, needs, [each.record.declared_by for each in known.values()])
    request = ConnectGitRequest(
        domain=connection.domain,
        name=name,
        remote=GitRemote(url=connection.remote.url),
        source=connection.source,
        flags=flags,
        request=connection.branch.deployments[0].request,
        cause="diegod app connect",
    )
    return await connect_app(caller, client, request, connection)


async def await_access(caller: Caller, client: "Client", connection: GitConnection) -> GitReply:
    """Poll the repository. Until a deploy key has worked once, wait for the user to add it."""
    name, domain = connection.app, connection.domain
    is_new_key = connection.public_key and not connection.branch.deployments
    deadline, reported = caller.clock.monotonic() + _KEY_WAIT_S, ""
    while (reply := await client.git.poll(name, domain=domain)).poll_error:
        if not is_new_key or reply.is_readable or caller.clock.monotonic() > deadline:
            raise DeployError(
                Reason.FAILED,
                f"{name} is connected, but its branch cannot be read: {reply.poll_error}",
                ["The cluster tries again each minute. To correct a flag, repeat the command."],
            )
        if not reported:
            caller.report(
                StepStarted("Waiting for the deploy key. After Ctrl-C, the cluster waits")
            )
        if reply.poll_error != reported:
            caller.note(reported := reply.poll_error)
        await asyncio.sleep(_RETRY_S)
    return reply


async def status_error(client: "Client", reply: GitReply) -> str:
    """Wait briefly until the cluster has tried to post the statuses. Return why it has failed."""
    for _ in range(_STATUS_CHECKS):
        if reply.status_error or not reply.connection.unposted_statuses:
            break
        await asyncio.sleep(_STATUS_CHECK_S)
        reply = await client.git.get(reply.connection.app, domain=reply.connection.domain)
    return reply.status_error
