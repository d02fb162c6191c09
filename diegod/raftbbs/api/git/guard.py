"""Limits each call of a deployment's credential to its app, also in a cluster without users."""

from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any

from diegod.models import limits as sizes
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.api.auth.other_domains import hide_rows
from diegod.raftbbs.api.git.app_limits import AppLimits, require
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.credentials import GitScope, deployment_scope
from diegod.raftbbs.api.git.preview_records import owned_record
from diegod.raftbbs.api.git.request_rules import (
    ROLLOUT_WRITES,
    UNCHECKED,
    check_request,
    created_records,
)
from diegod.rpc.handlers import Handler, Handlers
from diegod.rpc.methods import method
from diegod.rpc.methods.declaration import AnyMethod
from diegod.security.identity import Principal
from diegod.specs.git.attachments import protection_of
from diegod.v1.app_pb2 import GetAppReply
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from diegod.v1.record_pb2 import ActualLrp, App, DesiredLrp, Task, TaskSchedule
from diegod.v1.user_pb2 import Credential


class DeploymentGuard:
    """Checks the calls of deployments.

    It runs after `Permissions`, which treats the caller as an operator of the app's domain.
    """

    def __init__(self, connections: GitConnections) -> None:
        self._connections, self._handle = connections, connections.handle

    def guarded(self, handlers: Handlers) -> Handlers:
        return {name: self._guarded(method(name), handler) for name, handler in handlers.items()}

    def _guarded(self, called: AnyMethod, handler: Handler) -> Handler:
        def call(request: Any, caller: Principal) -> Any:
            if not caller.credential_id or (scope := self._scope(caller)) is None:
                return handler(request, caller)
            limited = self._stream if called.reply_stream else self._call
            return limited(called, handler, request, caller, scope)

        return call

    def _scope(self, caller: Principal) -> GitScope | None:
        """Return the caller's deployment, if any.

        The task may have been deleted since the first check, which must not lift the limits.
        """
        with self._handle.state() as state:
            scope = deployment_scope(state, caller)
            require(scope or state.get(Credential, caller.credential_id), "outlive its task")
        return scope

    async def _call(
        self, called: AnyMethod, handler: Handler, request: Any, caller: Principal, scope: GitScope
    ) -> Any:
        await self._check(called, request, scope)
        return self._filtered(await handler(request, caller), scope)

    async def _stream(
        self, called: AnyMethod, handler: Handler, request: Any, caller: Principal, scope: GitScope
    ) -> AsyncIterator[Any]:
        async def checked(requests: AsyncIterator[Any]) -> AsyncIterator[Any]:
            async for each in requests:
                await self._check(called, each, scope)
                yield each

        if called.request_stream:
            require(not called.leader_only, f"call {called.name}")
            request = checked(request)
        else:
            await self._check(called, request, scope)
        async with aclosing(handler(request, caller)) as replies:
            async for reply in replies:
                yield self._filtered(reply, scope)

    async def _check(self, called: AnyMethod, request: Any, scope: GitScope) -> None:
        if called.name in UNCHECKED:
            return
        records = created_records(request) if scope.is_preview else []
        is_rollout = isinstance(request, ROLLOUT_WRITES) and not records
        if not is_rollout and {*records} <= {*scope.branch.owned}:
            with self._handle.state() as state:
                check_request(AppLimits(state, scope), called.name, request)
            return
        async with self._connections.changing(
            scope.connection.domain, scope.connection.app
        ) as save:
            scope = GitScope.of(save.connection, scope.deployment.task_guid)
            with self._handle.state() as state:
                limits = AppLimits(state, scope)
                for record in records:
                    _claim(limits, record)
                check_request(limits, called.name, request)
                if is_rollout:
                    scope.deployment.attached.CopyFrom(limits.snapshot())
                    scope.deployment.last_release = limits.app.last_release

    def _filtered(self, reply: Any, scope: GitScope) -> Any:
        """Filter the workloads of other apps as if they were in another domain."""
        with self._handle.state() as state:
            limits = AppLimits(state, scope)

            def is_foreign(row: Any) -> bool:
                if isinstance(row, Task | DesiredLrp | ActualLrp):
                    return not limits.owns(row)
                return isinstance(row, App | TaskSchedule)

            if isinstance(reply, ListImportedImagesReply):  # a digest is enough to mount a layer
                remove_where(reply.images, lambda x: not (x.names or limits.has_image(x.digest)))
            if isinstance(reply, GetAppReply) and reply.app.name != limits.app.name:
                return _only_protection(reply)
            hide_rows(reply, is_foreign)
        return reply


def _only_protection(found: GetAppReply) -> GetAppReply:
    """Return what a copy needs to know about its original."""
    app = found.app
    reply = GetAppReply(
        app=App(domain=app.domain, name=app.name, current_release=app.current_release)
    )
    for lrp in (each for each in found.lrps if name_of(each) == app.name and not each.removing):
        web = reply.lrps.add(name=app.name, app=app.name, ports=lrp.ports)
        web.automatic_hostname = lrp.automatic_hostname
        for route in lrp.routes.http:
            web.routes.http.add(port=route.port, strip_prefix=route.strip_prefix).MergeFrom(
                protection_of(route)
            )
    return reply


def _claim(limits: AppLimits, record: str) -> None:
    """Record that a preview owns a record, before the record is created."""
    branch = limits.scope.branch
    if record not in branch.owned:
        is_valid = branch.app in record and len(record) <= sizes.NAME_BYTES_MAX
        is_new = is_valid and owned_record(limits.state, branch.domain, record) is None
        require(is_new, f"use {record.replace('/', ' ')}, which its preview has not created")
        require(len(branch.owned) < sizes.GIT_PREVIEW_RECORDS_MAX, "create so many records")
        branch.owned.append(record)
