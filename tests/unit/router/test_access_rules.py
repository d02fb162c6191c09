"""A real HAProxy with basic authentication, allow-lists, limits, maintenance and error pages."""

import asyncio
import base64
import re
from collections import Counter
from dataclasses import dataclass, replace
from pathlib import Path

from diegod.contracts.routes import (
    BasicAuth,
    BasicAuthUser,
    ClientRateLimit,
    HttpOptions,
    HttpRoute,
    MaintenanceMode,
    RouteTable,
)
from diegod.models.limits import ERROR_PAGE_BYTES_MAX
from diegod.models.network.basic_auth import users_in
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.router.protection import with_protected_paths
from diegod.testing.backend_bench import free_port
from tests.unit.models.network.password_hashes import BCRYPT_10, HTPASSWD, PASSWORD
from tests.unit.router.real_proxy import last_response, needs_haproxy, program

pytestmark = needs_haproxy

HOST = "web.example.com"
DAY_MS = 86_400_000


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict[str, str]
    body: str


class Site:
    """A router that trusts the test's X-Forwarded-For."""

    def __init__(self, folder: Path, **settings: object) -> None:
        self.port = free_port()
        given = {"address": "127.0.0.1", "http_port": self.port, "trusted_proxies": ["127.0.0.1"]}
        self.emitter = HaproxyEmitter(folder, given | settings)

    async def serve(self, *routes: HttpRoute) -> None:
        http = tuple(with_protected_paths(routes))
        await self.emitter.emit(RouteTable(http=http, acme_thumbprint="thumb"))

    async def get(
        self,
        path: str = "/",
        *,
        host: str = HOST,
        client: str = "192.0.2.1",
        login: str = "",
        method: str = "GET",
        preamble: str = "",
    ) -> Response:
        lines = [f"{preamble}{method} {path} HTTP/1.1", f"Host: {host}", "Connection: close"]
        lines += [f"X-Forwarded-For: {client}"]
        if login:
            lines.append(f"Authorization: Basic {base64.b64encode(login.encode()).decode()}")
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        writer.write("\r\n".join([*lines, "", ""]).encode())
        head, _, body = (await reader.read()).decode().partition("\r\n\r\n")
        writer.close()
        headers = dict(re.findall(r"\r\n([^:]+): ([^\r]*)", head))
        return Response(int(head.split()[1]), {k.lower(): v for k, v in headers.items()}, body)

    async def status(self, path: str = "/", **request: str) -> int:
        return (await self.get(path, **request)).status


def auth_with(secret: str, **values: str) -> HttpOptions:
    salt = f"salt of {secret}"
    users = users_in({key: value.encode() for key, value in values.items()}, salt)
    schemes = ("crypt", "sha1", "hmac-sha256")
    converted = tuple(BasicAuthUser(e.name, schemes[e.scheme], e.password_hash) for e in users)
    return HttpOptions(basic_auth=BasicAuth(f"default/{secret}", converted, salt))


async def test_every_kind_of_password_opens_only_its_own_route(folder: Path) -> None:
    site, odd = Site(folder), "jürgen #1 $HOME %[src] 'x' \\"
    htpasswd = f"{HTPASSWD}{odd}:{HTPASSWD.splitlines()[0].partition(':')[2]}\n"
    staff = auth_with("staff", htpasswd=htpasswd, plain=PASSWORD)
    async with program("web") as web:
        await site.serve(
            HttpRoute(HOST, "/", web, staff),
            HttpRoute("same.example.com", "/", web, staff),
            HttpRoute("other.example.com", "/", web, auth_with("other", bcrypt="another")),
            HttpRoute("closed.example.com", "/", web, HttpOptions(basic_auth=BasicAuth("a/b"))),
        )
        challenge = await site.get()
        assert challenge.status == 401
        assert challenge.headers["www-authenticate"] == f'Basic realm="{HOST}", charset="UTF-8"'
        for user in ("bcrypt", "sha256", "sha512", "md5", "sha1", "plain", odd):
            for _ in ("before the digest is stored", "after it"):
                assert await site.status(login=f"{user}:wrong") == 401, user
                assert await site.status(login=f"{user}:") == 401, user
                accepted = await site.get(login=f"{user}:{PASSWORD}")
                assert accepted.status == 200, user
                assert "authorization" not in accepted.body
        login = f"bcrypt:{PASSWORD}"
        assert await site.status(login=f"nobody:{PASSWORD}") == 401
        assert await site.status(login=login, host="same.example.com", method="POST") == 200
        assert await site.status(login=login, host="other.example.com") == 401
        assert await site.status(login=login, host="closed.example.com") == 503
        for host in (HOST, "closed.example.com"):
            assert (await site.get("/.well-known/acme-challenge/t", host=host)).body == "t.thumb"
        await site.serve(HttpRoute(HOST, "/", web, auth_with("staff", bcrypt="new")))
        assert await site.status(login=login) == 401
        assert await site.status(login="bcrypt:new") == 200


async def test_wrong_passwords_use_a_budget_that_signed_in_users_do_not_need(folder: Path) -> None:
    site = Site(folder)
    async with program("web") as web:
        options = auth_with("staff", ann=BCRYPT_10, bob=BCRYPT_10, eve=BCRYPT_10)
        await site.serve(HttpRoute(HOST, "/", web, options))
        assert await site.status(login=f"ann:{PASSWORD}") == 200
        async with asyncio.timeout(60):
            while (throttled := await site.get(login="bob:guess")).status == 401:
                pass
        assert (throttled.status, throttled.headers["retry-after"]) == (429, "2")
        assert await site.status(login=f"ann:{PASSWORD}") == 200
        assert await site.status(login="ann:guess") == 401
        assert await site.status(login=f"eve:{PASSWORD}", client="192.0.2.2") == 200


async def test_allow_lists_and_maintenance_use_the_clients_address(folder: Path) -> None:
    site, many = Site(folder), [f"10.{n // 250}.{n % 250}.0/24" for n in range(998)]
    listed = HttpOptions(allow_from=("192.0.2.0/24", "2001:db8::/32", *many))
    closed = HttpOptions(maintenance=MaintenanceMode(("192.0.2.1",)))
    async with program("web") as web:
        await site.serve(HttpRoute(HOST, "/", web, listed), HttpRoute("b.test", "/", web, closed))
        for client, status in (
            *(("192.0.2.9", 200), ("2001:db8::1", 200), ("::ffff:192.0.2.9", 200)),
            *(("10.3.247.1", 200), ("198.51.100.1", 403), ("2001:db9::1", 403)),
            *(("192.0.2.9, 198.51.100.1", 403), ("unknown", 403)),
        ):
            assert await site.status(client=client) == status, client
        assert await site.status(host="b.test") == 200
        page = await site.get(host="b.test", client="192.0.2.2")
        assert (page.status, page.headers["retry-after"]) == (503, "60")
        assert page.headers["cache-control"] == "no-store"
        assert "maintenance" in page.body


async def test_an_allow_list_uses_the_address_in_the_proxy_protocol(folder: Path) -> None:
    site = Site(folder, accept_proxy=True)
    async with program("web") as web:
        await site.serve(HttpRoute(HOST, "/", web, HttpOptions(allow_from=("192.0.2.1", "::2"))))
        for source, status in (
            *(("TCP4 192.0.2.1 192.0.2.80", 200), ("TCP4 192.0.2.2 192.0.2.80", 403)),
            *(("TCP6 ::2 ::80", 200), ("TCP6 ::3 ::80", 403)),
        ):
            assert await site.status(preamble=f"PROXY {source} 1 80\r\n") == status, source


async def test_no_other_spelling_reaches_a_protected_path(folder: Path) -> None:
    site, private = Site(folder), HttpOptions(allow_from=("10.0.0.0/8",))
    async with program("web") as web:
        await site.serve(
            HttpRoute(HOST, "/", web),
            HttpRoute(HOST, "/admin", web, private),
            HttpRoute(HOST, "/admin/help", web),
            HttpRoute(HOST, "/v1.0/Caf%C3%A9(x)", web, private),
            HttpRoute("open.test", "/", web),
            HttpRoute("*.test", "/", web),
            HttpRoute("tenant.test", "/admin", web, private),
        )
        for path in (
            *("/admin", "//admin", "/%61dmin", "/x/../admin", "/admin;x", "/ADMIN/", "/./admin"),
            *("/admin%2Fusers", "/%2fadmin", "/\\admin", "/x/%2e%2E/admin", "/x/..;/admin"),
            *("/;x/admin", "/admin%00", "/admin%20", "/%61dmin/%zz", "//host/admin", "/admin%3F"),
            *("/admin/help/../users", "/admin/help/%2e%2e", "/" * 30_000 + "admin"),
            *("/v1.0//caf%c3%a9%28x)/a", "/v1.0;a%2Fb/caf%C3%A9(x)", f"http://{HOST}//admin"),
        ):
            assert await site.status(path) == 403, path
        assert await site.status("/admin#x") in (400, 403)
        for path in (
            *("/", "/administrator", "/users/admin", "/a//b", "/%61", "/x/../y", "/a;b/c"),
            *("/admin%20guide", "/a?next=//admin", "/admin/help/a", "/v1x0/caf%C3%A9(x)"),
        ):
            assert await site.status(path) == 200, path
        assert await site.status("/admin", client="10.0.0.1") == 200
        assert await site.status("//admin/%zz", host="open.test") == 200
        assert await site.status("//admin", host="tenant.test") == 403
        assert await site.status("/", host="tenant.test") == 200
        assert await site.status("/admin", host="other.test") == 200


async def test_a_rate_limit_counts_each_client_and_each_ipv6_network(folder: Path) -> None:
    site, limited = Site(folder), HttpOptions(rate_limit=ClientRateLimit(3, DAY_MS, "a"))
    separate = HttpOptions(rate_limit=ClientRateLimit(3, DAY_MS, "b"))
    async with program("web") as web:
        await site.serve(
            HttpRoute(HOST, "/", web, limited),
            HttpRoute("web.localhost", "/", web, limited),
            HttpRoute("b.test", "/", web, separate),
        )
        assert [await site.status(method=m) for m in ("GET", "POST", "PUT")] == [200] * 3
        rejected = await site.get(host="web.localhost")
        assert (rejected.status, rejected.headers["retry-after"]) == (429, "86400")
        assert await site.status(host="b.test") == 200
        assert await site.status(client="192.0.2.2") == 200
        one_network = [await site.status(client=f"2001:db8::{n}:1") for n in range(5)]
        assert Counter(one_network) == {200: 3, 429: 2}
        assert await site.status(client="2001:db8:0:1::1") == 200
        assert await site.status(client="::ffff:192.0.2.1") == 429


async def test_a_client_that_keeps_retrying_is_not_locked_out(folder: Path) -> None:
    site, statuses = Site(folder), Counter[int]()
    async with program("web") as web, asyncio.timeout(60):
        await site.serve(
            HttpRoute(HOST, "/", web, HttpOptions(rate_limit=ClientRateLimit(2, 300, "")))
        )
        while statuses[200] < 5 or not statuses[429]:
            statuses[await site.status()] += 1
    assert statuses.keys() == {200, 429}


async def test_error_pages_replace_only_the_routers_own_responses(folder: Path) -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        if b"/own" in head:
            writer.write(last_response(b"own", 503))
        writer.close()

    site = Site(folder, max_header_kb=16)
    pages = {n: f"<p>{n} 100% %[src] $HOME é</p>\n" for n in (401, 403, 408, 413, 429, 502, 504)}
    pages[503] = "x" * ERROR_PAGE_BYTES_MAX
    plain = HttpOptions(error_pages=tuple(pages.items()))
    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    async with server, program("web") as web:
        target = replace(web.targets[0], port=server.sockets[0].getsockname()[1])
        failing, stopped = replace(web, targets=(target,)), replace(web, targets=())
        cases = [
            (401, web, replace(auth_with("staff", ann="x"), error_pages=plain.error_pages)),
            (403, web, replace(plain, allow_from=("10.0.0.0/8",))),
            (429, web, replace(plain, rate_limit=ClientRateLimit(1, DAY_MS, ""))),
            (502, failing, plain),
            (503, stopped, plain),
            (503, web, replace(plain, maintenance=MaintenanceMode())),
        ]
        routes = [HttpRoute(f"{n}.test", "/", *each[1:]) for n, each in enumerate(cases)]
        await site.serve(*routes, HttpRoute(HOST, "/", stopped))
        assert await site.status(host="2.test") == 200
        for number, (status, _, _) in enumerate(cases):
            response = await site.get(host=f"{number}.test")
            assert (response.status, response.body) == (status, pages[status])
            assert response.headers["content-type"] == "text/html; charset=utf-8"
        assert (await site.get("/own", host="3.test")).body == "own"
        assert (await site.get()).body != pages[503]


async def test_many_protected_paths_do_not_multiply_the_rules(folder: Path) -> None:
    site = Site(folder)
    async with program("web") as web:
        limited = [
            HttpRoute(
                HOST, f"/p{n}", web, HttpOptions(rate_limit=ClientRateLimit(99, 1000, f"{n}"))
            )
            for n in range(60)
        ]
        private = HttpOptions(allow_from=("10.0.0.0/8",))
        others = (HttpRoute(HOST, path, web, private) for path in ("/admin", "/p1/keys"))
        await site.serve(*limited, *others)
        assert (folder / "haproxy.cfg").read_text().count("str(protected_path)") < 5 * len(limited)
        for path in ("/p1/../admin", "/p1/%2e%2e/admin", "/p1/..;/admin", "/p1/%6beys"):
            assert await site.status(path) == 403, path
        for path in ("/p1", "/p1/admin", "/p1/a//b.c;x", "/p3/keys"):
            assert await site.status(path) == 200, path
