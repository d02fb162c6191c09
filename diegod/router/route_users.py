"""Holds the users of the routes that have basic authentication, and polls the BBS for changes.

While the BBS is unavailable, the last users remain valid.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Literal, Protocol

import structlog

from diegod.contracts.routes import BasicAuth, BasicAuthUser
from diegod.internal.v1.ring_pb2 import (
    ReadRouteUsersReply,
    ReadRouteUsersRequest,
    RouteUser,
    RouteUsers,
    Service,
)
from diegod.models.errors import DomainError, Reason
from diegod.models.limits import BASIC_AUTH_DOMAIN_LOAD_MS_MAX
from diegod.models.network.basic_auth import cost_ms
from diegod.models.network.routes import route_name
from diegod.models.network.service_directory import ChangeReader, ServiceDirectory

_POLL_S = 2.0
_RETRY_S = 0.3
#: How long the changes of other routes may wait for the users of a new one.
_NEW_SECRET_WAIT_S = 2.0
_PERMANENT = (Reason.PERMISSION_DENIED, Reason.INVALID_REQUEST)
_SCHEMES: Mapping[int, Literal["crypt", "sha1", "hmac-sha256"]] = {
    RouteUser.CRYPT: "crypt",
    RouteUser.SHA1: "sha1",
    RouteUser.HMAC_SHA256: "hmac-sha256",
}

_TOO_SLOW = (
    "the password hashes of its domain would delay each route change by more than "
    f"{BASIC_AUTH_DOMAIN_LOAD_MS_MAX} ms. Remove users, or lower the cost: htpasswd -nB -C 5 USER"
)

_log = structlog.get_logger("router")

_Key = tuple[str, str]  # the domain and the name of a secret


class RouteUserSource(Protocol):
    async def read_route_users(self, request: ReadRouteUsersRequest) -> ReadRouteUsersReply:
        """Read the routes' users from the BBS. Raises DomainError."""


class RouteUserCache:
    def __init__(self, source: RouteUserSource | None, directory: ServiceDirectory) -> None:
        """Without a `source`, every route with basic authentication is closed."""
        self._source = source
        self._directory = directory
        self._changes = ChangeReader()
        self._protected: dict[str, Service] = {}  # the services whose routes name a secret
        self._secrets: dict[_Key, str] = {}
        self._known: dict[_Key, tuple[BasicAuth, str]] = {}  # with the secret's problem
        self._usable: Mapping[_Key, tuple[BasicAuth, str]] = {}  # see `_within_load_limit`
        self._requested: set[_Key] = set()
        self._error: DomainError | None = None  # of the last request
        self._reading = asyncio.Lock()  # an older reply must not replace a newer one

    def auth_of(self, domain: str, secret: str) -> BasicAuth:
        """Return the users. A secret that is unknown or unusable has none."""
        known = self._usable.get((domain, secret))
        return known[0] if known else BasicAuth(f"{domain}/{secret}")

    def problems(self) -> dict[str, str]:
        """Return why routes are closed, by host name."""
        found = {}
        unread = f"the router cannot read it: {self._error.message}" if self._error else ""
        self._read_changes()
        for service in self._protected.values():
            for route in service.routes.http:
                known = self._usable.get((service.domain, route.basic_auth_secret))
                if route.basic_auth_secret and (why := known[1] if known else unread):
                    found[route.hostname] = (
                        f"route {route_name(route)} responds with 503, because its "
                        f'secret "{route.basic_auth_secret}" cannot be used: {why}'
                    )
        return found

    async def load(self) -> None:
        """Wait for the first reply, so that a restarted router does not close working routes."""
        await self._read()
        while self._error is not None and self._error.reason not in _PERMANENT:
            await asyncio.sleep(_RETRY_S)
            await self._read()

    async def read_new(self) -> None:
        """Read the secrets that routes have just started to name, but wait only briefly."""
        while not self._wanted().keys() <= self._requested:
            try:
                async with asyncio.timeout(_NEW_SECRET_WAIT_S):
                    await self._read()
            except TimeoutError:
                self._requested = set(self._wanted())  # `poll` retries them

    async def poll(self, on_change: Callable[[], None]) -> None:
        """Poll the BBS for changed users, until cancelled."""
        while True:
            await asyncio.sleep(_POLL_S)
            before = dict(self._known)
            await self._read()
            if self._known != before:
                on_change()

    async def _read(self) -> None:
        async with self._reading:
            wanted = self._wanted()
            self._store({key: each for key, each in self._known.items() if key in wanted})
            try:
                while wanted and await self._read_part(wanted):
                    pass
            except DomainError as error:
                if self._error is None:
                    _log.warning("route_users.read_failed", why=error.message)
                self._error = error
            else:
                self._error = None
            self._requested = set(wanted)

    async def _read_part(self, wanted: Mapping[_Key, str]) -> bool:
        """Return whether there are more changes."""
        if self._source is None:
            return False
        request = ReadRouteUsersRequest()
        for key, guid in wanted.items():
            version = self._known[key][0].salt if key in self._known else ""
            request.wanted.add(process_guid=guid, secret=key[1], known_version=version)
        reply = await self._source.read_route_users(request)
        changed = {(e.domain, e.secret): (_auth(e), e.problem) for e in reply.secrets}
        self._store(self._known | changed)
        for each in reply.secrets:
            if each.problem:
                secret = f"{each.domain}/{each.secret}"
                _log.warning("route_users.secret_unusable", secret=secret, why=each.problem)
        return reply.has_more

    def _store(self, known: dict[_Key, tuple[BasicAuth, str]]) -> None:
        if known != self._known:
            self._known, self._usable = known, _within_load_limit(known)

    def _wanted(self) -> dict[_Key, str]:
        """Return each secret that a route names, with one LRP that has such a route."""
        self._read_changes()
        return self._secrets

    def _read_changes(self) -> None:
        has_changed = False
        for guid in sorted(self._changes.read(self._directory).services):
            has_changed |= self._protected.pop(guid, None) is not None
            if (service := self._directory.services.get(guid)) and any(_secrets_of(service)):
                self._protected[guid], has_changed = service, True
        if has_changed:
            self._secrets = {
                key: g for g, each in self._protected.items() for key in _secrets_of(each)
            }


def _within_load_limit(
    known: Mapping[_Key, tuple[BasicAuth, str]],
) -> dict[_Key, tuple[BasicAuth, str]]:
    """Make a domain's slowest secrets unusable if together they exceed the limit.

    HAProxy computes every hash at each reload, which the routes of all domains wait for.
    """
    loads_ms = {
        key: sum(cost_ms(each.password_hash) for each in auth.users if each.scheme == "crypt")
        for key, (auth, _) in known.items()
    }
    usable, totals_ms = dict(known), Counter[str]()
    for key in sorted(known, key=lambda each: (loads_ms[each], each)):
        totals_ms[key[0]] += loads_ms[key]
        if totals_ms[key[0]] > BASIC_AUTH_DOMAIN_LOAD_MS_MAX:
            usable[key] = BasicAuth(known[key][0].secret), _TOO_SLOW
    return usable


def _secrets_of(service: Service) -> Iterator[_Key]:
    for route in service.routes.http:
        if route.basic_auth_secret:
            yield service.domain, route.basic_auth_secret


def _auth(read: RouteUsers) -> BasicAuth:
    users = tuple(
        BasicAuthUser(each.name, _SCHEMES[each.scheme], each.password_hash)
        for each in read.users
        if each.scheme in _SCHEMES  # a later release may add schemes
    )
    return BasicAuth(f"{read.domain}/{read.secret}", users, read.version)
