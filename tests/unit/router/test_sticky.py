"""Sticky sessions, with a real HAProxy."""

from dataclasses import replace
from pathlib import Path

from diegod.contracts.routes import HttpOptions, HttpRoute, RouteTarget, ServicePort
from diegod.process.ports import free_ports
from tests.unit.router.echo_site import EchoRouter, echo_service
from tests.unit.router.real_proxy import needs_haproxy

pytestmark = needs_haproxy
SOURCES = [f"127.0.1.{n}" for n in range(1, 21)]


def sticky(web: ServicePort, *targets: RouteTarget) -> HttpRoute:
    return HttpRoute("a.test", "/app", replace(web, targets=targets), HttpOptions(sticky=True))


async def assigned(router: EchoRouter, **request) -> list[str]:
    responses = [await router.send("a.test", "/app", source=each, **request) for each in SOURCES]
    return [each.request["instance"] for each in responses]


async def test_a_cookie_holds_until_its_instance_drains_or_fails(folder: Path) -> None:
    router = EchoRouter(folder)
    with echo_service(instances=3) as web:
        first, *others = web.targets
        await router.serve(sticky(web, first))
        cookie, *attributes = (
            (await router.send("a.test", "/app")).headers["Set-Cookie"].split("; ")
        )
        assert attributes == ["Path=/app", "HttpOnly", "SameSite=Lax"]
        headers = {"Cookie": f"other=1; {cookie}"}
        await router.serve(sticky(web, replace(first, weight=0), *others))
        assert set(await assigned(router, headers=headers)) == {"web-0"}
        assert (await router.send("a.test", "/app", headers)).headers["Set-Cookie"] is None
        for unusable in (replace(first, is_draining=True), replace(first, port=free_ports(1)[0])):
            await router.serve(sticky(web, unusable, *others))
            moved = await router.send("a.test", "/app", headers, body=b"x")
            assert moved.request["instance"] != "web-0"
            assert f"={moved.request['instance']};" in moved.headers["Set-Cookie"]


async def test_clients_without_cookies_get_the_same_instance_from_every_router(folder) -> None:
    with echo_service(instances=3) as web:
        router = EchoRouter(folder)
        await router.serve(sticky(web, web.targets[2]))
        await router.serve(sticky(web, *web.targets))  # two servers are added at runtime
        instances = await assigned(router)
        assert len(set(instances)) == 3
        assert await assigned(router, body=b"x", headers={"X-Diegod-Client": "1"}) == instances
        other = EchoRouter(folder)
        await other.serve(sticky(web, *web.targets))
        assert await assigned(other) == instances


async def test_a_new_share_moves_clients_only_to_or_from_the_canary(folder: Path) -> None:
    router = EchoRouter(folder)
    with echo_service(instances=3) as web:
        *others, canary = web.targets
        await router.serve(sticky(web, *others))
        before, on_canary = await assigned(router), []
        for other_weight, canary_weight in ((1, 0), (19, 2), (3, 2), (1, 2)):  # 0%, 5%, 25%, 50%
            targets = [replace(each, weight=other_weight) for each in others]
            targets.append(replace(canary, weight=canary_weight, is_canary=True))
            await router.serve(sticky(web, *targets))
            now = await assigned(router)
            assert all(new in (old, "web-2") for old, new in zip(before, now, strict=True))
            on_canary.append(now.count("web-2"))
        assert 0 == on_canary[0] <= on_canary[1] <= on_canary[2] < on_canary[3] < len(SOURCES)
