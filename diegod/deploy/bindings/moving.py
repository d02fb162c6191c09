"""Moves all bindings of one database to another. An interrupted call can be repeated.

The leases record the intent. Each workload then gets its new role before any is restarted, so that
a deployment can follow the move without its client. The old roles are disabled last.
"""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.apps.database_bindings import BindOptions, move_app, prepare_move
from diegod.deploy.bindings import workloads
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import disable_role, grant_role
from diegod.deploy.databases.bound_apps import stored_bindings
from diegod.deploy.databases.leases import Lease, leased
from diegod.deploy.databases.programs import require_read_only_roles, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.lookup.workloads import or_none
from diegod.models.databases.moves import move_command, unfinished_move_text, unfinished_moves
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.specs.apps.bindings import rename_secret
from diegod.specs.databases.binding_values import url_key
from diegod.specs.databases.credentials import Binding, binding_keys
from diegod.specs.databases.named_bindings import (
    Bindable,
    bound_variables,
    containers_of,
    scheme_in,
    set_bound_variables,
)
from diegod.v1.database_pb2 import DatabaseOperation, LeaseDatabaseRequest

if TYPE_CHECKING:
    from diegod.client import Client


class _RolesRemainError(DeployError):
    """All workloads are moved, but the old server has not disabled their roles."""


async def move_bindings(
    caller: Caller, client: "Client", old_name: str, new_name: str, options: BindOptions
) -> list[str]:
    """Return the names of the moved apps and other workloads."""
    old, new = await find_database(client, old_name), await find_database(client, new_name)
    await _check(client, old, new)
    move = _Move(caller, client, old.domain, old_name, new_name, options, [], set())
    try:
        async with AsyncExitStack() as stack:
            for name in sorted((old_name, new_name)):  # two opposite moves must not deadlock
                request = LeaseDatabaseRequest(kind=DatabaseOperation.MOVE, name=name)
                request.domain, request.source, request.target = old.domain, old_name, new_name
                move.leases.append(await stack.enter_async_context(leased(caller, client, request)))
            while bindings := await stored_bindings(client, old):  # a push can have added one
                await move.move(bindings)
            await move.disable_roles()
    except _RolesRemainError as error:  # the loss of that server can be the reason for the move
        fix = f"Run {move_command(old.domain, old_name, new_name)} again, or {old.command('db rm')}"
        caller.warn(f"warning: {error.message}. {fix}")
    except asyncio.CancelledError:
        if move.is_recorded:
            caller.note(f"interrupted: {unfinished_move_text(old.domain, old_name, new_name)}")
        raise
    except DomainError as error:
        if not move.is_recorded:
            raise
        details = [*as_deploy_error(error).details, *await _next_steps(client, old)]
        raise DeployError(error.reason, error.message, details) from None
    for source, target in unfinished_moves(await client.databases.list(domain=old.domain)).items():
        if target == old_name:
            fix = move_command(old.domain, source, new_name)
            caller.warn(f"warning: the move from {source} to {old_name} is unfinished. Run: {fix}")
    return sorted(move.moved)


async def _check(client: "Client", old: StoredDatabase, new: StoredDatabase) -> None:
    if old.name == new.name or old.engine.name != new.engine.name:
        why = f"--from must name another {new.engine.title} database than {new.name}"
        raise DeployError(Reason.INVALID_REQUEST, why)
    moves = unfinished_moves(await client.databases.list(domain=old.domain))
    if (other := moves.get(new.name, old.name)) != old.name:
        why = f"nothing was moved, because {unfinished_move_text(old.domain, new.name, other)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    other = moves.get(old.name, new.name)
    if other != new.name and await stored_bindings(client, await find_database(client, other)):
        why = f"nothing was moved, because the move from {old.name} to {other} is unfinished"
        fix = f"First run: {move_command(old.domain, other, new.name)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    await running_server(client, new)
    bindings = await stored_bindings(client, old)
    if any(each.is_read_only for each in bindings):
        require_read_only_roles(new)
    workloads.require_networks(new, await _users(client, old.domain, {x.secret for x in bindings}))


async def _next_steps(client: "Client", old: StoredDatabase) -> list[str]:
    """A client that has lost its lease must not advise a move that another one has ended."""
    try:
        target = (await client.databases.get(old.name, domain=old.domain)).moving_to
    except DomainError:
        return [f"The move can be unfinished. See: {old.command('db show')}"]
    text = f"Deployments now use {target}, because "
    return [text + unfinished_move_text(old.domain, old.name, target)] if target else []


async def _users(client: "Client", domain: str, secrets: set[str]) -> list[Bindable]:
    """Return the workloads that refer to these secrets, also under another name."""
    return [
        each
        for each in await workloads.stored_workloads(client, domain)
        if any(x.name in secrets for work in containers_of(each) for x in work.secrets)
    ]


@dataclass(frozen=True)
class _Move:
    caller: Caller
    client: "Client"
    domain: str
    old: str
    new: str
    options: BindOptions
    leases: list[Lease]
    moved: set[str]

    @property
    def is_recorded(self) -> bool:
        """The second lease stores the intent."""
        return len(self.leases) == 2

    async def move(self, bindings: dict[Binding, list[str]]) -> None:
        caller, client = self.caller, self.client
        for binding, variables in bindings.items():
            await self._transfer(binding, variables)
        names, apps = {each.name for each in bindings}, []
        for app in await client.apps.list(domain=self.domain):
            if app.name in names and not app.removing:
                await self._step(f"creating the role of {app.name}")
                if await prepare_move(caller, client, app.name, self.old, self.new):
                    apps.append(app.name)
        for name in apps:
            await self._step(f"moving {name}")
            await move_app(caller, client, name, self.new, self.options)
        if apps:
            caller.note(f"If a manifest's services list {self.old}, replace it with {self.new}")
        await self._step("moving the services and schedules")
        for before, after in (await self._change_others(bindings)).items():
            self.moved.add(after.name)
            if bindings[before]:
                caller.note(f"{after.name} is bound to {self.new}. Its secret is {after.secret}")
        for each in bindings:
            await self._step(f"removing the secret {each.secret}")
            await or_none(
                client.secrets.remove(each.secret, domain=self.domain, cause=workloads.CAUSE)
            )

    async def disable_roles(self) -> None:
        """Include the roles whose secrets an interrupted call has removed."""
        old = await find_database(self.client, self.old)
        for key in sorted(binding_keys(old.secret.keys)):
            await self._step(f"disabling the role {key.partition('.')[2]}")
            try:
                await disable_role(self.client, old, key)
            except DomainError as error:
                why = f"the workloads use {self.new}, but their roles in {self.old} remain"
                raise _RolesRemainError(error.reason, f"{why}: {error.message}") from None

    async def _transfer(self, before: Binding, variables: list[str]) -> None:
        """Give a name's variables to its new role. Its next deployment then uses that."""
        secrets = await self.client.secrets.list(domain=self.domain)
        bound, after = bound_variables(secrets, before.name), before._replace(database=self.new)
        if variables := [each for each in variables if bound.get(each) == before]:
            keys = next(each.keys for each in secrets if each.name == before.secret)
            schemes = {each: scheme_in(keys, each) for each in variables}
            await self._step(f"creating the role of {before.name}")
            new, needed = await find_database(self.client, self.new), map(url_key, schemes.values())
            await grant_role(self.caller, self.client, new, after, workloads.CAUSE, [*needed])
            await self._step(f"binding {before.name}")
            await workloads.record_variables(self.client, self.domain, after, variables, schemes)

    async def _change_others(self, bindings: dict[Binding, list[str]]) -> dict[Binding, Binding]:
        """Update the workloads that are not apps. Return the successor of each binding."""
        secrets = await self.client.secrets.list(domain=self.domain)
        names = {each.name for each in secrets}
        moves = {x: y for x in bindings if (y := x._replace(database=self.new)).secret in names}

        def change(definition: Bindable) -> None:
            for work in containers_of(definition):
                for before, after in moves.items():
                    rename_secret(work.secrets, before.secret, after.secret)
            set_bound_variables(definition, secrets)

        used = {each.secret for each in (*bindings, *moves.values())}
        users = await _users(self.client, self.domain, used)
        await workloads.change_workloads(self.caller, self.client, users, change)
        return moves

    async def _step(self, progress: str) -> None:
        """Raise DomainError if a lease has expired, such as while this client was suspended."""
        for each in self.leases:
            each.progress = progress
            await each.renew()
