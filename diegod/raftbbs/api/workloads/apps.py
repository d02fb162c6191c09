"""AppService: locks, updates, lists and removes apps, and stores their releases."""

from collections.abc import Iterable, Iterator
from heapq import nlargest
from typing import Any

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.lifecycle.apps import app_key
from diegod.models.lifecycle.instance_counts import instance_counts
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import nanoseconds
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.name_rules import app_name
from diegod.models.validation.release_rules import (
    config_problems,
    release_problems,
    schedule_problems,
)
from diegod.raftbbs.api.member_handle import (
    PAGE_BYTES_MAX,
    PAGE_ROWS,
    MemberHandle,
    decoded_token,
    invalid,
    unhurried,
)
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.raftbbs.api.workloads.schedules import fill_outcome
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.apps.schedules import schedules_of
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.tasks.rows import shortened
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.specs.apps.live_release import release_number, runs_release
from diegod.specs.apps.retained import (
    needs_app_settings,
    record_adopted_routes,
    record_removals,
    retain_settings,
)
from diegod.v1 import app_pb2 as api
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import App

_SERVICE = "diegod.v1.AppService"
_RECENT_TASKS = 20


class AppService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Lock": self.lock,
            f"{_SERVICE}/Unlock": self.unlock,
            f"{_SERVICE}/Update": self.update,
            f"{_SERVICE}/AddRelease": self.add_release,
            f"{_SERVICE}/FinishRelease": self.finish_release,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/ListReleases": self.list_releases,
            f"{_SERVICE}/Remove": self.remove,
        }

    async def lock(self, request: api.LockAppRequest, caller: Principal) -> api.LockAppReply:
        key = key_fields(request.domain, request.name)
        if request.token:
            command = c.Command(renew_app_lock=c.RenewAppLock(**key, token=request.token))
            return api.LockAppReply(app=(await self._handle.write(caller, request, command)).app)
        _reject(rules.at_most_bytes("purpose", request.purpose, limits.NAME_BYTES_MAX))
        lock = c.LockApp(
            **key, purpose=request.purpose, create=request.create, request_id=request.request_id
        )
        app = (await self._handle.write(caller, request, c.Command(lock_app=lock))).app
        with self._handle.state() as state:
            return api.LockAppReply(
                app=app,
                current_release=records.release_of(state, app, app.current_release),
                pending_release=records.release_of(state, app, app.pending_release),
                draft_release=records.draft_of(state, app),
            )

    async def unlock(self, request: api.UnlockAppRequest, caller: Principal) -> api.UnlockAppReply:
        unlock = c.UnlockApp(**key_fields(request.domain, request.name), token=request.token)
        outcome = await self._handle.write(caller, request, c.Command(unlock_app=unlock))
        return api.UnlockAppReply(revision=outcome.revision)

    async def update(self, request: api.UpdateAppRequest, caller: Principal) -> api.UpdateAppReply:
        update = c.UpdateApp(
            **key_fields(request.domain, request.name),
            token=request.token,
            expires_in_ms=request.expires_in_ms if request.HasField("expires_in_ms") else None,
            source_layer=request.source_layer,
            staging_cell_id=request.staging_cell_id,
            set_schedule=request.set_schedule if request.HasField("set_schedule") else None,
            remove_schedule=request.remove_schedule,
            draft_config=request.draft_config if request.HasField("draft_config") else None,
        )
        _reject(_update_problems(request))
        outcome = await self._handle.write(caller, request, c.Command(update_app=update))
        return api.UpdateAppReply(app=outcome.app)

    async def add_release(
        self, request: api.AddReleaseRequest, caller: Principal
    ) -> api.AddReleaseReply:
        given = request.release
        key = key_fields(given.domain, given.app)
        release = api.Release(
            image=given.image,
            config=given.config,
            description=shortened(given.description, limits.RELEASE_DESCRIPTION_BYTES_MAX),
            builder=given.builder,
            rollback_of=given.rollback_of,
            request_id=request.request_id,
            source_ids=given.source_ids,
            database_moments=given.database_moments,
            runs_release_command=given.runs_release_command,
        )
        release.config.ClearField("removed_processes")
        release.config.ClearField("adopted_routes")
        if given.HasField("commit"):
            release.commit.CopyFrom(given.commit)
        if given.HasField("rollout_check"):
            release.rollout_check.CopyFrom(given.rollout_check)
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            app = _existing(state, **key)
            _inherit(state, app, release.config, replace=request.replace_settings)
        _reject([*rules.required("request_id", request.request_id), *release_problems(release)])
        # For 0.6 only: the format check, because its members store unknown fields differently.
        if given.HasField("source") and self._handle.has_format(FORMAT_8):
            release.source.CopyFrom(given.source)
            if release.ByteSize() > limits.RELEASE_BYTES_MAX:  # only a promotion needs it
                release.ClearField("source")
        add = c.AddRelease(**key, token=request.token, release=release)
        app = (await self._handle.write(caller, request, c.Command(add_release=add))).app
        with self._handle.state() as state:
            added = records.added_by(records.releases_of(state, app), str(caller), release)
        if added is None:  # the app was removed after the write
            raise DomainError(*records.app_not_found(app.domain, app.name))
        return api.AddReleaseReply(release=added, app=app)

    async def finish_release(
        self, request: api.FinishReleaseRequest, caller: Principal
    ) -> api.FinishReleaseReply:
        finish = c.FinishRelease(
            **key_fields(request.domain, request.name),
            token=request.token,
            number=request.number,
            failure_reason=shortened(request.failure_reason),
        )
        outcome = await self._handle.write(caller, request, c.Command(finish_release=finish))
        return api.FinishReleaseReply(app=outcome.app)

    async def remove(self, request: api.RemoveAppRequest, caller: Principal) -> api.RemoveAppReply:
        """Remove an app. The brain completes the removal if this call is interrupted."""
        key = key_fields(request.domain, request.name)
        command = c.Command(remove_app=c.RemoveApp(**key, force=request.force))
        outcome = await self._handle.write(caller, request, command)
        while outcome.app.removing:
            command = c.Command(continue_app_removal=c.ContinueAppRemoval(**key))
            try:
                outcome = await self._handle.write(caller, request, command)
            except DomainError as error:
                if error.reason is not Reason.RESOURCE_NOT_FOUND:
                    # The first step was applied, so the caller must not assume that nothing was.
                    raise DomainError(Reason.UNKNOWN_OUTCOME, error.message) from error
                break
        return api.RemoveAppReply(revision=outcome.revision)

    async def get(self, request: api.GetAppRequest, caller: Principal) -> api.GetAppReply:
        await self._handle.read(request.stale)
        async with self._handle.snapshot() as state:
            app = _existing(state, request.domain, request.name)
            tasks = [task async for task in unhurried(records.tasks_of(state, app))]
            reply = api.GetAppReply(
                app=_with_other_releases(state, app),
                current_release=records.release_of(state, app, app.current_release),
                revision=state.counters().revision,
                tasks=nlargest(_RECENT_TASKS, tasks, key=lambda task: nanoseconds(task.created_at)),
                schedules=schedules_of(state, app).values(),
                draft_release=records.draft_of(state, app),
            )
            for schedule in reply.schedules:
                fill_outcome(state, schedule)
            async for lrp in unhurried(records.lrps_of(state, app)):
                lrp.counts.CopyFrom(instance_counts(state.instances(lrp.process_guid)))
                reply.lrps.append(lrp)
            return reply

    async def list(self, request: api.ListAppsRequest, caller: Principal) -> api.ListAppsReply:
        _reject(rules.domain("domain", request.domain))
        await self._handle.read(request.stale)
        prefix = app_key(request.domain, "") if request.domain else ""
        async with self._handle.snapshot() as state:
            reply = api.ListAppsReply(revision=state.counters().revision)
            async for app in unhurried(state.scan(App, prefix)):
                key = app_key(app.domain, app.name)
                if len(reply.apps) == PAGE_ROWS:
                    reply.page_token = key
                    break
                if key >= request.page_token:
                    reply.apps.append(_with_other_releases(state, app))
            return reply

    async def list_releases(
        self, request: api.ListReleasesRequest, caller: Principal
    ) -> api.ListReleasesReply:
        before = int.from_bytes(decoded_token(request.page_token), "big")
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            releases = records.releases_of(state, _existing(state, request.domain, request.name))
            reply = api.ListReleasesReply(revision=state.counters().revision)
        for release in releases:
            if reply.ByteSize() > PAGE_BYTES_MAX:
                reply.page_token = reply.releases[-1].number.to_bytes(4, "big").hex()
                break
            if not before or release.number < before:
                reply.releases.append(release)
        return reply


def _inherit(state: StateView, app: App, config: api.AppConfig, *, replace: bool) -> None:
    """Add the fields that the app retains. Reject a release that silently omits a protection."""
    if (current := records.release_of(state, app, app.current_release)) is None:
        return
    if (backend := chosen_backend(current.config.backend)) and not config.backend:
        raise DomainError(
            Reason.RESOURCE_CONFLICT,
            f"this release would deploy {app.name} without its backend, {backend}. Upgrade the "
            'client, or set config.backend to it or to "auto"',
        )
    if not replace:
        if needs_app_settings(config, current.config):
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f"this release would deploy a process type or a route of {app.name} without its "
                "volumes or its protection. Upgrade the client, or set replace_settings",
            )
        retain_settings(config, current.config)
    lrps = (each for each in records.lrps_of(state, app) if not each.removing)
    definitions = {name_of(each): latest_definition(state, each) for each in lrps}
    record_removals(app.name, config, current.config, definitions)
    record_adopted_routes(config, current.config, definitions.get(app.name, LrpDefinition()).routes)


def _with_other_releases(state: StateView, app: App) -> App:
    """Add the LRPs that do not run the current release, such as one whose canaries have failed."""
    current = records.release_of(state, app, app.current_release)
    if current is None or app.pending_release:
        return app
    for lrp in (each for each in records.lrps_of(state, app) if not each.removing):
        if not runs_release(definition := latest_definition(state, lrp), current):
            number = release_number(definition, current, records.releases_of(state, app))
            if number != current.number:
                app.other_releases[name_of(lrp)] = number
    return app


def _reject(problems: Iterable[Problem]) -> None:
    if found := list(problems):
        raise invalid(found)


def key_fields(domain: str, name: str) -> dict[str, Any]:
    """Return the fields that identify an app in a command. Raises DomainError."""
    _reject([*rules.domain("domain", domain), *app_name("name", name)])
    return {"domain": domain or DEFAULT_DOMAIN, "name": name}


def _existing(state: StateView, domain: str, name: str) -> App:
    key = key_fields(domain, name)
    app = records.find_app(state, **key)
    if app is None:
        raise DomainError(*records.app_not_found(**key))
    return app


def _update_problems(request: api.UpdateAppRequest) -> Iterator[Problem]:
    yield from rules.between("expires_in_ms", request.expires_in_ms, 0, limits.APP_EXPIRY_MS_MAX)
    yield from rules.at_most_bytes("source_layer", request.source_layer, limits.NAME_BYTES_MAX)
    yield from rules.domain("staging_cell_id", request.staging_cell_id)
    yield from rules.at_most_bytes(
        "remove_schedule", request.remove_schedule, limits.NAME_BYTES_MAX
    )
    if request.HasField("set_schedule"):
        yield from schedule_problems(request.set_schedule)
    yield from rules.between(
        "draft_config", request.draft_config.ByteSize(), 0, limits.RELEASE_BYTES_MAX
    )
    yield from config_problems("draft_config", request.draft_config)
