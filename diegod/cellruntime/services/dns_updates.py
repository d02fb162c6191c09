"""Updates the DNS servers in the background if that takes long.

A reload of all names of a large cluster can take a second. The removal of an
instance from the rotation must not wait for that.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.services.dns_servers import DnsServers
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.world.background import BackgroundError

_WAIT_S = 0.05
_RETRY_S = 0.5


@dataclass(frozen=True)
class DnsResult:
    resolvers: Mapping[Scope, str] = field(default_factory=dict)
    #: By handle: the containers that resolve all names which were known when they were added.
    containers: Mapping[str, LocalContainer] = field(default_factory=dict)
    problem: str = ""


class DnsUpdates:
    def __init__(self, directory: ServiceDirectory, on_late_result: Callable[[], None]) -> None:
        """`on_late_result` must cause another `update`, which includes the changes in between."""
        self._directory = directory
        self._on_late_result = on_late_result
        self._result: DnsResult | None = None
        self._task: asyncio.Task[DnsResult] | None = None

    async def update(
        self, servers: DnsServers, scopes: Sequence[Scope], containers: Mapping[str, LocalContainer]
    ) -> DnsResult:
        """Return the result of the latest update that has finished.

        The first call waits, because a restarted agent needs the resolvers of running containers.
        """
        self._collect_result()
        if self._task is None:
            self._task = asyncio.create_task(self._run(servers, scopes, containers))
            await asyncio.wait([self._task], timeout=_WAIT_S if self._result else None)
            if not self._task.done():
                self._task.add_done_callback(self._announce)
            self._collect_result()
        return self._result or DnsResult()

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    def _collect_result(self) -> None:
        if self._task is not None and self._task.done():
            self._result, self._task = self._task.result(), None

    def _announce(self, task: asyncio.Task[DnsResult]) -> None:
        if not task.cancelled():
            has_failed = task.exception() or task.result().problem
            task.get_loop().call_later(_RETRY_S if has_failed else 0, self._on_late_result)

    async def _run(
        self, servers: DnsServers, scopes: Sequence[Scope], containers: Mapping[str, LocalContainer]
    ) -> DnsResult:
        try:
            return DnsResult(await servers.update(self._directory, scopes), containers)
        except (BackgroundError, OSError) as error:
            earlier, working = self._result or DnsResult(), servers.up_to_date(scopes)
            named = {handle: each for handle, each in containers.items() if each.scope in working}
            return DnsResult({**earlier.resolvers, **working}, named, str(error))
