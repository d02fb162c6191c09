"""SecretService: stores the secrets that containers use.

Only cells can read the values back, through `RingService.read_secrets`. Routers receive hashes of
the passwords for basic authentication (`internal/route_users.py`).
"""

from collections.abc import Iterator, Sequence

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.definitions.actions import secret_headers
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.network.basic_auth import UnusableSecretError, users_in
from diegod.models.network.workload_names import name_of
from diegod.models.validation import secret_rules as rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.field_rules import domain as domain_rule
from diegod.raftbbs.api.member_handle import (
    ADDITIONAL_WRITE,
    MemberHandle,
    invalid,
    request_digest,
    unhurried,
)
from diegod.raftbbs.api.resources.database_secrets import check_secret_change, check_secret_removal
from diegod.raftbbs.api.resources.route_users import auth_secrets
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import secret_pb2 as api
from diegod.v1.definition_pb2 import (
    LrpDefinition,
    SecretReference,
    TaskDefinition,
    TaskScheduleDefinition,
)
from diegod.v1.record_pb2 import DesiredLrp, Task

_SERVICE = "diegod.v1.SecretService"
_USERS_NAMED = 3
_RESTARTED_AT_ONCE = 200


class SecretService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Set": self.set,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Remove": self.remove,
        }

    async def set(self, request: api.SetSecretRequest, caller: Principal) -> api.SetSecretReply:
        domain, digest = request.domain or DEFAULT_DOMAIN, request_digest(request)
        if request.copied_from or request.copied_keys:
            await self._handle.read(stale=False)
            with self._handle.state() as state:
                request.values.update(_copied_values(state, domain, request))
        if problems := list(_problems(request)):
            raise invalid(problems)
        with self._handle.state() as state:
            check_secret_change(state, domain, request)
        await self._check_route_users(domain, request)
        save = c.SaveSecret(
            domain=domain,
            name=request.name,
            values=request.values,
            removed_keys=request.removed_keys,
        )
        if request.HasField("expected_version"):
            save.expected_version = request.expected_version
        restarting = await self._restarting(domain, request.name)
        save.process_guids.extend([*restarting][:_RESTARTED_AT_ONCE])
        outcome = await self._handle.write(caller, request, c.Command(save_secret=save), digest)
        versions = await self._restart_others(caller, request, domain)
        restarting = await self._restarting(domain, request.name)
        return api.SetSecretReply(
            secret=versions[0].secret if versions else None,  # it may have been removed meanwhile
            unchanged=all(each.revision != outcome.revision for each in versions),
            restarted=[guid for guid, since in restarting.items() if since >= outcome.revision],
            outdated=await self._outdated(versions[0]) if len(versions) > 1 else [],
        )

    async def _outdated(self, latest: c.StoredSecretVersion) -> Sequence[api.OutdatedLrp]:
        secret = latest.secret
        async with self._handle.snapshot() as state:
            return [
                api.OutdatedLrp(name=name_of(lrp), app=lrp.app, instances=lrp.instances)
                async for lrp, definition in unhurried(
                    lrps_using(state, secret.domain, secret.name)
                )
                if lrp is not None
                and not lrp.stopped
                and lrp.definition_revision < latest.revision
                and any(
                    each.name == secret.name
                    and each.key in ("", *secret.changed_keys)
                    and each.on_change == SecretReference.NOTHING
                    for each in definition.secrets
                )
            ]

    async def _check_route_users(self, domain: str, request: api.SetSecretRequest) -> None:
        """Reject values that would close a route which uses the secret for basic authentication."""
        async with self._handle.snapshot() as state:
            guids = [
                lrp.process_guid
                async for _, lrp in unhurried(state.tables.desired_lrps.scan(state.transaction))
                if lrp.domain == domain and request.name in auth_secrets(lrp.routes)
            ]
            versions = _versions(state, domain, request.name)
        if not guids:
            return
        before = versions[0].values if versions else {}
        kept = {key: value for key, value in before.items() if key not in request.removed_keys}
        try:
            users_in(kept | dict(request.values), salt="")
        except UnusableSecretError as error:
            raise DomainError(
                Reason.INVALID_REQUEST,
                f'secret "{request.name}" was not changed, because a route of LRP {guids[0]} could '
                f"not use it for basic authentication: {error}",
            ) from None

    async def _restart_others(
        self, caller: Principal, request: api.SetSecretRequest, domain: str
    ) -> list[c.StoredSecretVersion]:
        """Restart the LRPs that did not fit in the command, or were created concurrently.

        Return the secret's versions, newest first.
        """
        while True:
            restarting = await self._restarting(domain, request.name)
            with self._handle.state() as state:
                versions = _versions(state, domain, request.name)
            latest = versions[0].revision if versions else 0
            behind = [guid for guid, since in restarting.items() if since < latest]
            if not behind:
                return versions
            again = c.SaveSecret(domain=domain, name=request.name)
            again.process_guids.extend(behind[:_RESTARTED_AT_ONCE])
            await self._handle.write(
                caller, request, c.Command(save_secret=again), ADDITIONAL_WRITE
            )

    async def _restarting(self, domain: str, name: str) -> dict[str, int]:
        """Return the LRPs that restart when the secret changes, with their definition revisions."""
        async with self._handle.snapshot() as state:
            return {
                lrp.process_guid: lrp.definition_revision
                async for lrp, definition in unhurried(lrps_using(state, domain, name))
                if lrp is not None and _names(definition, name, on_change=SecretReference.RESTART)
            }

    async def get(self, request: api.GetSecretRequest, caller: Principal) -> api.GetSecretReply:
        await self._handle.read(request.stale)
        domain = request.domain or DEFAULT_DOMAIN
        with self._handle.state() as state:
            versions = [each.secret for each in _versions(state, domain, request.name)]
            revision = state.counters().revision
        if not versions:
            raise DomainError(
                Reason.RESOURCE_NOT_FOUND,
                f'secret "{request.name}" not found in domain {domain}',
            )
        return api.GetSecretReply(versions=versions, revision=revision)

    async def list(
        self, request: api.ListSecretsRequest, caller: Principal
    ) -> api.ListSecretsReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            latest = [stored.versions[-1].secret for stored in state.scan(StoredSecret)]
            return api.ListSecretsReply(
                secrets=[each for each in latest if request.domain in ("", each.domain)],
                revision=state.counters().revision,
            )

    async def remove(
        self, request: api.RemoveSecretRequest, caller: Principal
    ) -> api.RemoveSecretReply:
        """Remove a secret, unless a database or the next start of a workload needs it."""
        domain = request.domain or DEFAULT_DOMAIN
        async with self._handle.snapshot() as state:
            check_secret_removal(state, domain, request.name)
            users = [
                user async for user in unhurried(secret_users(state, domain, request.name)) if user
            ]
        if users:
            more = len(users) - _USERS_NAMED
            named = ", ".join(users[:_USERS_NAMED]) + (f" and {more} more" if more > 0 else "")
            raise DomainError(
                Reason.RESOURCE_CONFLICT, f'secret "{request.name}" is still used by {named}'
            )
        command = c.Command(remove_secret=c.RemoveSecret(domain=domain, name=request.name))
        outcome = await self._handle.write(caller, request, command)
        return api.RemoveSecretReply(revision=outcome.revision)


def _versions(state: StateView, domain: str, name: str) -> list[c.StoredSecretVersion]:
    """Return a secret's versions, newest first."""
    stored = state.secret(domain, name)
    return [] if stored is None else [*reversed(stored.versions)]


def _copied_values(
    state: StateView, domain: str, request: api.SetSecretRequest
) -> dict[str, bytes]:
    if problems := [
        *rules.secret_name("copied_from", request.copied_from),
        *domain_rule("domain", domain),
    ]:
        raise invalid(problems)
    versions = _versions(state, domain, request.copied_from)
    values = dict(versions[0].values) if versions else {}
    if not values.keys() >= set(request.copied_keys):
        why = f'domain {domain} has no secret "{request.copied_from}" with all copied keys'
        raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
    return {key: values[key] for key in request.copied_keys}


def lrps_using(
    state: StateView, domain: str, name: str
) -> Iterator[tuple[DesiredLrp | None, LrpDefinition]]:
    """Yield each LRP that uses the secret with its definition, and None in place of other LRPs."""
    word = name.encode()
    for _, lrp in state.tables.desired_lrps.scan(state.transaction):
        encoded = b""
        if lrp.domain == domain and not lrp.removing:
            encoded = state.lrp_definition(lrp.process_guid, lrp.definition_revision) or b""
        definition = LrpDefinition.FromString(encoded if word in encoded else b"")
        is_routed = lrp.domain == domain and name in auth_secrets(lrp.routes)
        yield lrp if is_routed or _names(definition, name) else None, definition


def secret_users(state: StateView, domain: str, name: str) -> Iterator[str]:
    """Yield each workload that uses the secret and may still start, and "" for every other row."""
    word = name.encode()
    for lrp, _ in lrps_using(state, domain, name):
        yield f"LRP {lrp.process_guid}" if lrp is not None else ""
    for _, lrp in state.tables.desired_lrps.scan(state.transaction):
        waits = lrp.domain == domain and lrp.HasField("waiting")
        revision = lrp.waiting.definition_revision
        stored = state.lrp_definition(lrp.process_guid, revision) if waits else None
        is_user = _names(LrpDefinition.FromString(stored or b""), name)
        is_user |= waits and name in auth_secrets(lrp.waiting.desired.routes)
        yield f"the waiting version of LRP {lrp.process_guid}" if is_user else ""
    for number, task in state.tables.tasks.scan(state.transaction):
        may_start = task.domain == domain and (
            task.state == Task.PENDING or (task.state == Task.RUNNING and task.HasField("array"))
        )
        encoded = b""
        if may_start:
            encoded = state.transaction.get(state.tables.task_definitions, number) or b""
        is_one = word in encoded and _names(TaskDefinition.FromString(encoded), name)
        yield f"task {task.task_guid}" if is_one else ""
    for schedule in state.tables.task_schedules.scan(state.transaction):
        is_one = schedule.domain == domain and any(
            _names(task, name) for task in _tasks_of(state, schedule.name)
        )
        yield f"schedule {schedule.name}" if is_one else ""


def _tasks_of(state: StateView, schedule: str) -> list[TaskDefinition]:
    encoded = state.schedule_definition(schedule) or b""
    steps = [step.task for step in TaskScheduleDefinition.FromString(encoded).steps]
    stored = state.schedule_task_definition(schedule) or b""
    return steps or [TaskDefinition.FromString(stored)]


def _names(
    definition: TaskDefinition | LrpDefinition,
    name: str,
    on_change: SecretReference.OnChange.ValueType = SecretReference.NOTHING,
) -> bool:
    """Whether the definition uses this secret with this `on_change`. NOTHING matches any use."""
    if on_change == SecretReference.NOTHING and any(
        each.name == name for _, each in secret_headers(definition)
    ):
        return True
    return any(
        reference.name == name and on_change in (SecretReference.NOTHING, reference.on_change)
        for reference in definition.secrets
    )


def _problems(request: api.SetSecretRequest) -> Iterator[Problem]:
    yield from domain_rule("domain", request.domain)
    yield from rules.secret_name("name", request.name)
    yield from rules.secret_values("values", request.values)
    if not request.values and not request.removed_keys:
        yield Problem("values", "is required: set at least one key")
