"""A router reports its automatic host names and its HTTP ports, so the BBS can protect them."""

import asyncio
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Protocol, runtime_checkable

import structlog

from diegod.internal.v1.command_pb2 import RegisterRouter
from diegod.models.errors import DomainError

#: Repeated, because a restore of the store may lose the record.
_EVERY_S = 60.0
_AGAIN_S = 5.0

_log = structlog.get_logger("router")


@runtime_checkable
class HasHttpPorts(Protocol):
    """An emitter on whose HTTP ports a TCP route gets the requests that match no other route."""

    @property
    def http_ports(self) -> Collection[int]: ...


class RouterRegistry(Protocol):
    async def register_router(self, request: RegisterRouter) -> None:
        """Register the router with the BBS. Raises DomainError."""


def registration_of(domain: str, emitters: Iterable[object]) -> RegisterRouter:
    ports = {p for each in emitters if isinstance(each, HasHttpPorts) for p in each.http_ports}
    return RegisterRouter(hosts_domain=domain.lower(), http_ports=sorted(ports))


async def withdraw(bbs: RouterRegistry) -> None:
    """Remove this machine's record, if any. Otherwise `status` would report a silent router."""
    while True:
        with suppress(DomainError):
            return await bbs.register_router(RegisterRouter(withdraw=True))
        await asyncio.sleep(_AGAIN_S)


async def keep_registered(bbs: RouterRegistry, registration: RegisterRouter) -> None:
    """Register the router periodically, until cancelled."""
    while True:
        try:
            await bbs.register_router(registration)
        except DomainError as error:
            _log.debug("router.registration_failed", why=error.message)
            await asyncio.sleep(_AGAIN_S)
        else:
            await asyncio.sleep(_EVERY_S)
