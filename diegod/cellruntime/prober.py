"""Runs the health checks of containers, and reads their sockets, for the executor."""

import asyncio
from collections.abc import Mapping, Sequence
from ipaddress import ip_address

import structlog

from diegod.cellruntime.backends import Backends
from diegod.cellruntime.containers.pauses import ContainerPauses
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.checks import port_of
from diegod.cellruntime.core.sockets import SocketTable, TcpListener
from diegod.cellruntime.core.states import CellFacts
from diegod.cellruntime.failures import one_line
from diegod.cellruntime.interfaces import ContainerSockets
from diegod.contracts.backend import ExecResult
from diegod.contracts.check import HealthCheck, Target
from diegod.contracts.exec import HasOwnSockets
from diegod.models.lifecycle.listening import loopback_problem
from diegod.plugins.registry import name_of_check
from diegod.plugins.types import CheckFactory

_READ_SOCKETS_S = 5.0

_log = structlog.get_logger(__name__)


class Prober:
    def __init__(
        self,
        backends: Backends,
        checks: Mapping[str, CheckFactory],
        facts: CellFacts,
        sockets: ContainerSockets | None,
    ) -> None:
        self._backends = backends
        self._checks = checks
        self._facts = facts
        self._sockets = sockets
        self.pauses = ContainerPauses()
        #: By handle and index. An HTTP check remembers the host name that the app accepts.
        self._http_checks: dict[str, dict[int, HealthCheck]] = {}

    def forget(self, handle: str) -> None:
        self._http_checks.pop(handle, None)
        self.pauses.forget(handle)

    async def read_sockets(self, instruction: i.ReadSockets) -> e.Event:
        handle, with_connections = instruction.handle, instruction.with_connections
        return e.SocketsRead(handle, await self._table(handle, with_connections), with_connections)

    async def _table(self, handle: str, with_connections: bool = False) -> SocketTable | None:
        if self._sockets is None:
            return None
        try:
            async with asyncio.timeout(_READ_SOCKETS_S):
                backend = self._backends.of(handle)
                if isinstance(backend, HasOwnSockets):
                    return None if with_connections else _table_of(await backend.listeners(handle))
                status = await backend.inspect(handle)
                if status is None:
                    return None
                return await self._sockets.read(status, with_connections=with_connections)
        except Exception as error:  # whatever a backend raises, the machine needs an answer
            _log.info("sockets.read_failed", handle=handle, why=one_line(error))
            return None

    async def probe(self, instruction: i.Probe) -> e.Event:
        handle = instruction.handle
        if (name := name_of_check(instruction.check)) not in self._checks:
            problem = f'health check type "{name}" is not available on this cell'
            return e.Probed(handle, instruction.index, problem, lasts=True)
        problem = await self.pauses.check(handle, lambda: self._problem_of(instruction))
        if problem and (port := port_of(instruction.check)):
            table = await self._table(handle)
            if table is not None and table.is_loopback_only(port):
                problem = loopback_problem([port])
        return e.Probed(handle, instruction.index, problem)

    async def _problem_of(self, instruction: i.Probe) -> str:
        try:
            return await self._probe_once(instruction)
        except Exception as error:  # the contract: any exception counts as unhealthy
            return one_line(error)

    async def _probe_once(self, instruction: i.Probe) -> str:
        handle = instruction.handle
        facts = self._facts.of_backend(self._backends.name_of(handle))
        ports = {port.container_port: facts.bound_port(port) for port in instruction.ports}

        async def run(argv: Sequence[str], timeout_s: float) -> ExecResult:
            return await self._backends.of(handle).exec(handle, argv, {}, timeout_s)

        target = Target(instruction.address, ports, run, instruction.hostnames)
        check = self._check_of(instruction)
        try:
            async with asyncio.timeout(instruction.timeout_s + 1.0):  # the check times out first
                unhealthy = await check.probe(target, instruction.timeout_s)
        except TimeoutError:
            return f"the health check timed out after {instruction.timeout_s:g} s"
        return unhealthy.reason or "unhealthy" if unhealthy else ""

    def _check_of(self, instruction: i.Probe) -> HealthCheck:
        check = instruction.check
        make = self._checks[name_of_check(check)]
        if not check.HasField("http_check"):
            return make(check)
        known = self._http_checks.setdefault(instruction.handle, {})
        if instruction.index not in known:
            known[instruction.index] = make(check)
        return known[instruction.index]


def _table_of(listeners: Sequence[tuple[str, int]]) -> SocketTable:
    return SocketTable(tuple(TcpListener(n, ip_address(x).is_loopback) for x, n in listeners))
