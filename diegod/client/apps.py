"""Apps: source code that `diegod push` builds and runs, with its numbered releases."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, TypeVar

from diegod.client.app_locks import HeldAppLock, acquire_app_lock, renewed
from diegod.client.interfaces import Cluster
from diegod.client.service_calls import ServiceCalls
from diegod.rpc.methods.declaration import Method
from diegod.rpc.methods.workloads import AppApi
from diegod.v1 import app_pb2
from diegod.v1.record_pb2 import App
from diegod.world import Ids

_Page = TypeVar("_Page", app_pb2.ListAppsReply, app_pb2.ListReleasesReply)


class Apps:
    """App operations, available as `Client.apps`.

    An empty `domain` is the domain "default", except in `list`. An unknown app raises DomainError
    with RESOURCE_NOT_FOUND.
    """

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._service = ServiceCalls(cluster, ids, timeout_s)

    @asynccontextmanager
    async def locked(
        self,
        name: str,
        *,
        domain: str = "",
        purpose: str = "",
        create: bool = False,
        on_wait: Callable[[str], None] | None = None,
        cause: str = "",
    ) -> AsyncIterator[HeldAppLock]:
        """Hold the app's lock during an `async with` block. It is renewed automatically.

        Wait for as long as another client holds it. `on_wait` receives a sentence that names the
        holder, once for each holder. `purpose` is the command that other clients see, such as
        "push". With `create`, create the app if it does not exist. If the lock is lost, the block
        is cancelled and AppLockLostError is raised.
        """
        request = app_pb2.LockAppRequest(
            domain=domain, name=name, purpose=purpose, create=create, cause=cause
        )
        lock = await acquire_app_lock(
            lambda verb, sent: self._service.call(f"{AppApi.LOCK.service}/{verb}", sent),
            request,
            on_wait,
        )
        async with renewed(lock):
            yield lock

    async def get(self, name: str, *, domain: str = "") -> app_pb2.GetAppReply:
        """Return the app with its current release, its LRPs and its most recent tasks."""
        return await AppApi.GET.call(self._service, app_pb2.GetAppRequest(domain=domain, name=name))

    async def releases(self, name: str, *, domain: str = "") -> list[app_pb2.Release]:
        """Return the retained releases of an app, newest first."""
        request = app_pb2.ListReleasesRequest(domain=domain, name=name)
        pages = self._pages(AppApi.LIST_RELEASES, request)
        return [release async for page in pages for release in page.releases]

    async def list(self, *, domain: str = "") -> list[App]:
        """Return the apps of `domain`, or of all domains by default."""
        pages = self._pages(AppApi.LIST, app_pb2.ListAppsRequest(domain=domain))
        return [app async for page in pages for app in page.apps]

    async def remove(
        self, name: str, *, domain: str = "", force: bool = False, cause: str = ""
    ) -> int:
        """Remove an app with its releases, LRPs and tasks. Return the revision of the removal.

        Without `force`, raise DomainError with LOCK_COLLISION if a deployment is in progress.
        """
        request = app_pb2.RemoveAppRequest(domain=domain, name=name, force=force, cause=cause)
        reply = await AppApi.REMOVE.call(self._service, request)
        return reply.revision

    async def _pages(self, method: Method[Any, _Page], request: Any) -> AsyncIterator[_Page]:
        while True:
            page = await method.call(self._service, request)
            yield page
            if not page.page_token:
                return
            request.page_token = page.page_token
