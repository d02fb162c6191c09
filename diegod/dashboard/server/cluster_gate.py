"""Admits the browsers of the dashboard that the cluster serves, and relays sign-ins to the BBS.

The page and `diegod login` sign in through the same routes. The client retains the verifier between
the steps, so the server has no state:

    POST /sign-in/begin ─► the provider ─► GET /sign-in/callback ─► POST /sign-in
"""

import re
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any
from urllib.parse import urlencode, urlsplit

from aiohttp import web

from diegod.client import Client
from diegod.client.connect import connect
from diegod.client.interfaces import Cluster
from diegod.config.contexts import ClusterTarget
from diegod.config.credentials_variable import InlineTls
from diegod.config.dashboard_launch import DashboardLaunch
from diegod.dashboard.server.application import Handler
from diegod.dashboard.server.responses import HEADERS, as_json, json_body, plain
from diegod.dashboard.server.webhooks import webhook_route
from diegod.dashboard.sessions import SIGNED_OUT, SessionKey, Sessions
from diegod.dashboard.viewer import Viewer
from diegod.internal.v1.dashboard_pb2 import BeginSignInRequest, SignInRequest
from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.internal import DashboardApi
from diegod.security.cookies import decrypt_cookie, encrypt_cookie
from diegod.security.credential_identity import to_der_parts
from diegod.security.identity import Role, principal_from_certificate
from diegod.security.request import new_request
from diegod.world import Clock, Ids

#: With this prefix, a browser accepts the cookie only from this host name, and only with HTTPS.
COOKIE = "__Host-diegod"
#: `diegod login` has its loopback port in the state.
_CLI_STATE = re.compile(r"[0-9a-f]{32}\.([0-9]{4,5})")
_PORTS = range(1024, 65536)
_FIELD_CHARS_MAX = 8192


class ClusterGate:
    """Implements `DashboardGate`."""

    scheme = "https"

    def __init__(self, launch: DashboardLaunch, clock: Clock, ids: Ids) -> None:
        self._launch, self._ids = launch, ids
        own = to_der_parts(*map(str.encode, (launch.key, launch.certificate, launch.authority)))
        self._authorities = own[2:]
        self._connection = self._connect(own[:2]).connection
        self.sessions = Sessions(self._connect, clock)
        self._host = re.compile(
            rf"{re.escape(launch.host)}(:[0-9]{{1,5}})?", re.IGNORECASE | re.ASCII
        )

    def routes(self) -> list[web.RouteDef]:
        return [
            web.post("/sign-in/begin", self._begin),
            web.get("/sign-in/callback", self._callback),
            web.post("/sign-in", self._sign_in),
            web.post("/sign-out", self._sign_out),
            webhook_route(self._connection.cluster),
        ]

    async def admit(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        if not self._host.fullmatch(request.headers.get("Host", "")):
            return plain(f"This server accepts only the host name {self._launch.host}.\n", 421)
        try:
            return await handler(request)
        except DomainError as error:
            if error.reason is not Reason.UNAUTHENTICATED:
                raise
            provider = urlsplit(self._launch.provider).hostname
            return as_json({"error": error.message, "provider": provider}, status=401)

    def viewer(self, request: web.Request) -> AbstractAsyncContextManager[Viewer]:
        return self.sessions.viewer(self._session_key(request))

    def _session_key(self, request: web.Request) -> SessionKey:
        """Return the session key from the request's cookie.

        The header is split manually, because a cookie parser may stop at a malformed cookie, which
        a sibling host name can set.
        """
        for pair in ";".join(request.headers.getall("Cookie", ())).split(";"):
            name, _, value = pair.strip(" ").partition("=")
            if name == COOKIE:
                if key := decrypt_cookie(self._launch.cookie_key, value):
                    return key
                break  # a browser has only one, and each attempt costs time
        raise DomainError(Reason.UNAUTHENTICATED, SIGNED_OUT)

    def _connect(self, key: SessionKey) -> Client:
        tls = InlineTls((*key, *self._authorities))
        return Client.over(connect(ClusterTarget(tuple(self._launch.addresses), tls, "", "", "")))

    def _bbs(self) -> Cluster:
        """Return a connection to the local member, which knows the current leader.

        A sign-in cannot be retried, so it must not go to an unresponsive former leader.
        """
        assert self._connection.at is not None
        return self._connection.at(self._launch.addresses[0])

    async def _begin(self, request: web.Request) -> web.StreamResponse:
        port, new_id = _field(await json_body(request), "port"), self._ids.new_id
        begin = BeginSignInRequest(
            redirect_uri=_redirect_uri(request),
            verifier=new_id() + new_id(),
            state=f"{new_id()}.{port}" if port else new_id(),
        )
        reply = await DashboardApi.BEGIN_SIGN_IN.call(self._bbs(), begin)
        return as_json({"url": reply.url, "verifier": begin.verifier, "state": begin.state})

    async def _callback(self, request: web.Request) -> web.StreamResponse:
        """Pass the provider's response to the client that has the verifier."""
        names = ("code", "state", "error", "error_description")
        query = urlencode({each: request.query.get(each, "") for each in names}, errors="replace")
        found = _CLI_STATE.fullmatch(request.query.get("state", ""))
        is_cli = found is not None and int(found[1]) in _PORTS
        target = f"http://127.0.0.1:{found[1]}/diegod-login" if found and is_cli else "/#/sign-in"
        return web.Response(status=303, headers={**HEADERS, "Location": f"{target}?{query}"})

    async def _sign_in(self, request: web.Request) -> web.StreamResponse:
        """Complete a sign-in.

        `diegod login` sends a CSR and gets a certificate. A browser gets the cookie.
        """
        body = await json_body(request)
        key, own_csr = new_request(Role.USER, "unknown", ())
        csr = _field(body, "csr").encode()
        sign_in = SignInRequest(
            csr=csr or own_csr,
            link=_field(body, "link"),
            code=_field(body, "code"),
            verifier=_field(body, "verifier"),
            redirect_uri=_redirect_uri(request),
            cause="diegod login" if csr else "dashboard",
        )
        reply = await DashboardApi.SIGN_IN.call(self._bbs(), sign_in)
        if csr:
            pems = {
                "certificate": reply.certificate.decode(),
                "authority": reply.authority.decode(),
            }
            lists = {"addresses": [*reply.addresses], "domains": [*reply.user.domains]}
            return as_json({**pems, **lists})
        parts = to_der_parts(key, reply.certificate, reply.authority)[:2]
        return _with_cookie(encrypt_cookie(self._launch.cookie_key, parts), limits.SIGN_IN_S)

    async def _sign_out(self, request: web.Request) -> web.StreamResponse:
        """Revoke the credential, so that a copy of the cookie is useless too."""
        credential_id = principal_from_certificate(self._session_key(request)[1]).credential_id
        async with self.viewer(request) as viewer:
            await viewer.client.credentials.revoke(credential_id, "dashboard")
        return _with_cookie("", 0)


def _field(body: Mapping[str, Any], name: str) -> str:
    value = body.get(name, "")
    if not isinstance(value, str) or not value.isascii() or len(value) > _FIELD_CHARS_MAX:
        raise DomainError(Reason.INVALID_REQUEST, f"{name} must be a short ASCII text")
    return value


def _redirect_uri(request: web.Request) -> str:
    return f"https://{request.headers['Host'].lower()}/sign-in/callback"


def _with_cookie(value: str, max_age_s: int) -> web.Response:
    response = as_json({})
    response.set_cookie(
        COOKIE, value, max_age=max_age_s, path="/", secure=True, httponly=True, samesite="Strict"
    )
    return response
