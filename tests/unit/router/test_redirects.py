"""Redirects and HSTS, with a real HAProxy."""

from pathlib import Path

from diegod.contracts.routes import BasicAuth, BasicAuthUser, Certificate, HttpOptions, HttpRoute
from tests.unit.router.echo_site import Echoed, EchoRouter, echo_service
from tests.unit.router.real_proxy import needs_haproxy
from tests.unit.router.self_signed import self_signed

pytestmark = needs_haproxy
CERTIFICATES = tuple(
    Certificate(f"c{n}", self_signed(name)) for n, name in enumerate(("*.a.example", "b.example"))
)
HSTS = "Strict-Transport-Security"


def redirect(response: Echoed) -> tuple[int, str | None]:
    return response.status, response.headers["Location"]


async def test_a_route_redirects_to_https_and_sends_hsts_only_there(folder: Path) -> None:
    router = EchoRouter(folder)
    with echo_service() as web:
        options = HttpOptions(https_redirect=True, hsts_s=60)
        routes = (HttpRoute("b.example", "/", web, options), HttpRoute("x.a.example", "/", web))
        await router.serve(*routes, certificates=CERTIFICATES)
        plain = await router.send("b.example", "/a%20b?c=d", {"X-Forwarded-Proto": "https"})
        assert redirect(plain) == (301, "https://b.example/a%20b?c=d")
        assert plain.headers[HSTS] is None
        assert redirect(await router.send("b.example", body=b"x")) == (308, "https://b.example/")
        direct = await router.send(f"b.example:{router.http_port}")
        assert redirect(direct) == (301, f"https://b.example:{router.https_port}/")
        secure = await router.send("b.example", "/", {f"X-Reply-{HSTS}": "max-age=1"}, tls=True)
        assert (secure.status, secure.headers.get_all(HSTS)) == (200, ["max-age=60"])
        assert (await router.send("x.a.example")).status == 200
        assert (await router.send("x.a.example", tls=True)).headers[HSTS] is None


async def test_the_default_applies_to_names_that_have_a_certificate(folder: Path) -> None:
    router = EchoRouter(folder, https_redirect=True, hsts_days=1)
    with echo_service() as web:
        exempt = HttpRoute("no.a.example", "/", web, HttpOptions(https_redirect=False, hsts_s=0))
        compressed = HttpRoute("y.a.example", "/", web, HttpOptions(compress=True))
        routes = [HttpRoute(host, "/", web) for host in ("b.example", "x.a.example", "new.example")]
        await router.serve(*routes, exempt, compressed)
        assert (await router.send("b.example")).status == 200
        await router.serve(*routes, exempt, compressed, certificates=CERTIFICATES)
        expected = {"b.example": 301, "x.a.example": 301, "y.a.example": 301, "new.example": 200}
        expected |= {"no.a.example": 200, "unknown.a.example": 404}
        assert {host: (await router.send(host)).status for host in expected} == expected
        assert (await router.send("b.example", tls=True)).headers[HSTS] == "max-age=86400"
        assert (await router.send("no.a.example", tls=True)).headers[HSTS] is None
        own = await router.send(
            "b.example", "/", {f"X-Reply-{HSTS}": "max-age=1; preload"}, tls=True
        )
        assert own.headers.get_all(HSTS) == ["max-age=1; preload"]


async def test_a_trusted_proxy_that_terminates_tls_causes_no_loop(folder: Path) -> None:
    router = EchoRouter(folder, https_redirect=True, trusted_proxies=["127.0.0.1/32"])
    with echo_service() as web:
        await router.serve(HttpRoute("b.example", "/", web))
        assert (await router.send("b.example", "/", {"X-Forwarded-Proto": "https"})).status == 200
        plain = await router.send("b.example", "/", {"X-Forwarded-Proto": "http"})
        assert redirect(plain) == (301, "https://b.example/")


async def test_a_name_with_a_certificate_never_prompts_for_a_password_over_http(folder: Path):
    router = EchoRouter(folder, trusted_proxies=["127.0.0.1/32"])
    staff = BasicAuth("default/staff", (BasicAuthUser("ann", "sha1", "00"),), "salt")
    with echo_service() as web:
        redirects = {"x.a.example": None, "no.a.example": False, "*.example": None}
        routes = [
            HttpRoute(host, "/", web, HttpOptions(https_redirect=value, basic_auth=staff))
            for host, value in redirects.items()
        ]
        await router.serve(*routes)
        assert (await router.send("x.a.example")).status == 401
        await router.serve(*routes, certificates=CERTIFICATES, acme_thumbprint="print")
        for host in ("x.a.example", "no.a.example", "b.example"):
            plain = await router.send(host)
            assert redirect(plain) == (301, f"https://{host}/")
            assert plain.headers["WWW-Authenticate"] is None
            assert (await router.send(host, tls=True)).status == 401
            assert (await router.send(host, "/", {"X-Forwarded-Proto": "https"})).status == 401
            assert (await router.send(host, "/.well-known/acme-challenge/t")).status == 200
        assert (await router.send("uncertified.example")).status == 401


async def test_a_redirect_to_another_name_changes_nothing_else(folder: Path) -> None:
    router = EchoRouter(folder)
    with echo_service(instances=0) as web:
        www = HttpRoute("www.a.example", "/", web, HttpOptions(redirect_to="b.example", hsts_s=60))
        await router.serve(www, certificates=CERTIFICATES)
        assert redirect(await router.send("www.a.example", "/x?y")) == (301, "http://b.example/x?y")
        assert redirect(await router.send("www.a.example", "//x")) == (301, "http://b.example//x")
        secure = await router.send("www.a.example:8443", body=b"x", tls=True)
        assert redirect(secure) == (308, "https://b.example:8443/")
        assert secure.headers[HSTS] == "max-age=60"
