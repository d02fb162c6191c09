"""Random sequences of an app's commands never lose what an operator has added, or mix releases.

The commands and the BBS are real. `Shop.follow` takes the place of the brain and the cell: it fails
the rollout of a broken image, and finishes any other.
"""

import asyncio
from contextlib import contextmanager, suppress
from copy import deepcopy
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import AsyncMock, patch

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.client.images import ClusterImages
from diegod.deploy.apps import changes, control, database_bindings, host_names, pushing, rollout
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.engines.postgres import POSTGRES
from diegod.models.databases.names import binding_secret
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.rpc.methods.cluster import ClusterApi, IngressApi
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.apps.memory import APP_MEMORY_MB
from diegod.status.rollout.result import WaitResult
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import Rollout
from diegod.world import SystemClock
from tests.unit.raftbbs.api.teams import ADMIN, two_teams
from tests.unit.raftbbs.bbs import BRAIN

OFFICE = ["192.0.2.0/24"]
BROKEN = "broken"
HOSTS = st.sampled_from(["a.test", "b.test", "c.test"])
PROCESSES = st.sampled_from(["", "web", "worker"])
COMMANDS = st.one_of(
    st.tuples(
        st.just("push"),
        st.sampled_from(["one", "two", BROKEN]),
        st.lists(HOSTS, max_size=2, unique=True),
        st.sampled_from([64, 128]),
    ),
    st.tuples(st.sampled_from(["route", "unroute", "protect"]), HOSTS),
    st.tuples(st.just("env"), st.sampled_from("AB"), st.sampled_from("12")),
    st.tuples(st.just("bind"), st.sampled_from(["orders", "stats"])),
    st.tuples(st.sampled_from(["stop", "start", "restart"]), PROCESSES),
    st.tuples(st.just("rollback"), st.integers(0, 3)),
)


class Shop(Caller):
    """The app, and a model of what an operator has added to it."""

    clock, environ = SystemClock(), {}

    def __init__(self, teams, user=ADMIN, domain="default"):
        self.teams, self.user, self.lines = teams, user, []
        self.api = Client.over(Connection(self, AsyncMock()), domain=domain)
        self.hosts, self.protected, self.bound = set(), set(), {}

    async def call(self, name, request, timeout_s=None):
        if name == IngressApi.GET.name:  # the BBS would ask the routers
            return GetIngressReply(routers=[{"domain": "apps.test"}])
        if name == ClusterApi.GET_NETWORK.name:  # and the cells
            return ClusterApi.GET_NETWORK.reply()
        return await self.teams.handlers[name](request, self.user)

    def stream(self, name, request):
        return self.teams.handlers[name](request, self.user)

    def report(self, event):
        self.lines.append(event.text)

    def client(self):
        raise AssertionError("the commands are given a client")

    def patient(self, client):
        return client

    async def follow(self, _caller, _client, progress):
        lrp = (await self.api.lrps.get(progress.desired.process_guid)).desired_lrp
        progress.desired, is_broken = lrp, lrp.app == lrp.process_guid and is_of(BROKEN, lrp)
        if lrp.rollout.state == Rollout.ROLLING and not lrp.stopped:
            row = {"process_guid": lrp.process_guid, "row_revision": lrp.provenance.revision}
            if is_broken:
                await self.teams.bbs.done(BRAIN, fail_rollout=row | {"reason": "it crashes"})
            else:
                await self.teams.bbs.done(BRAIN, finish_rollout=row)
        if is_broken and not lrp.stopped:
            raise DeployError(Reason.FAILED, "it crashes")
        return WaitResult(None, "it runs")

    async def lrps(self):
        rows = (await self.api.apps.get("shop")).lrps
        return {x.process_guid: (await self.api.lrps.get(x.process_guid)).desired_lrp for x in rows}

    async def routes(self):
        return {x.hostname: x for x in (await self.lrps())["shop"].routes.http}

    async def push(self, image, hosts, memory_mb, no_route=False):
        types = ({"type": x, "command": x, "memory_mb": memory_mb} for x in ("web", "worker"))
        manifest = AppConfig(processes=types, no_route=no_route)
        for each in hosts:
            manifest.routes.http.add(hostname=each)
        target = PushTarget("shop", Path(), manifest, image=image)
        await pushing.push_app(self, self.api, target, pushing.PushOptions())

    async def route(self, host):
        is_new = host not in await self.routes()
        await host_names.add_host_name(self, self.api, "shop", host)
        self.hosts |= {host} if is_new else set()

    async def unroute(self, host):
        await host_names.remove_host_name(self, self.api, "shop", host)
        assert host not in await self.routes()
        self.hosts.discard(host)
        self.protected.discard(host)

    async def protect(self, host, path=""):
        """Change the stored definition, as `route set` does."""
        definition = deepcopy((await self.lrps())["shop"].definition)
        for each in definition.routes.http:
            if each.hostname == host:
                route = definition.routes.http.add(hostname=host, path=path) if path else each
                route.allow_from[:] = OFFICE
                await self.api.lrps.desire(definition)
                self.protected |= set() if path else {host}
                return

    async def env(self, name, value):
        config = AppConfig(environment_variables={name: value})
        await changes.change_variables(
            self, self.api, "shop", config, (), with_release_command=True
        )

    async def bind(self, database):
        secret, variable = binding_secret(database, "shop"), f"{database.upper()}_URL"
        await self.api.secrets.set(secret, {"url": b"postgresql://"})
        request = BindingRequest(database, variable, engine=POSTGRES)
        options = database_bindings.BindOptions()
        await database_bindings.bind_app(self, self.api, "shop", request, options)
        self.bound[variable] = secret

    async def stop(self, process):
        await control.stop_app(self, self.api, "shop", process)

    async def start(self, process):
        await control.start_app(self, self.api, "shop", process)

    async def restart(self, process):
        await control.restart_app(self, self.api, "shop", process)

    async def rollback(self, place):
        earlier = [x for x in await self.api.apps.releases("shop") if x.state == Release.SUPERSEDED]
        if not earlier:
            return
        target, hosts = earlier[place % len(earlier)], {*await self.routes()}
        try:
            await changes.roll_back(self, self.api, "shop", target.number)
        except DeployError:
            assert BROKEN in target.image
            raise
        assert {*await self.routes()} >= hosts or target.config.no_route
        sizes = {x.type: x.memory_mb or APP_MEMORY_MB for x in target.config.processes}
        for name, lrp in (await self.lrps()).items():
            assert lrp.definition.rootfs == target.image
            assert variables(lrp.definition) == variables(target.config)
            assert lrp.definition.memory_mb == sizes[name.partition("-")[2] or "web"]

    async def check(self):
        found, routes = await self.api.apps.get("shop"), await self.routes()
        assert self.hosts <= routes.keys()
        self.protected &= routes.keys()
        assert all(routes[each].allow_from == OFFICE for each in self.protected)
        for lrp in (await self.lrps()).values():
            assert lrp.definition.rootfs == found.current_release.image
            assert variables(lrp.definition) == variables(found.current_release.config)
            assert {x.environment_variable: x.name for x in lrp.definition.secrets} == self.bound


def is_of(image, lrp):
    return f"{image}@" in lrp.definition.rootfs


def variables(owner):
    return {name: value for name, value in owner.environment_variables.items() if name != "PORT"}


@contextmanager
def without_cells(shop):
    async def resolve(_images, image, domain):
        return f"{image}@sha256:{'0' * 64}"

    with (
        patch.object(rollout, "follow_rollout", shop.follow),
        patch.object(control, "wait_until_gone", AsyncMock()),
        patch.object(ClusterImages, "resolve", resolve),
        patch.object(ClusterImages, "exposed_ports", AsyncMock(return_value=[])),
        patch.object(ClusterImages, "volumes", AsyncMock(return_value=[])),
    ):
        yield


def play(scenario):
    """Run a coroutine function with an app that has one release."""

    async def run(directory):
        async with two_teams(Path(directory, "m1")) as teams:
            shop = Shop(teams)
            await teams.bbs.with_brain()
            capacity = {"memory_mb": 8000, "disk_mb": 50_000, "containers": 50}
            await teams.register(rootfs_providers=["docker"], capacity=capacity)
            with without_cells(shop):
                await asyncio.wait_for(shop.push("zero", ["a.test"], 64), 20)
                await asyncio.wait_for(scenario(shop), 20)

    with TemporaryDirectory() as directory:
        asyncio.run(run(directory))


@pytest.mark.integration
@settings(max_examples=settings().max_examples // 5, phases=[Phase.explicit, Phase.generate])
@given(st.lists(COMMANDS, min_size=6, max_size=12))
@example(
    [("route", "b.test"), ("unroute", "a.test"), ("push", "one", ["b.test"], 64), ("rollback", 0)]
)
@example([("route", "b.test"), ("push", "one", ["b.test"], 64), ("push", "two", ["c.test"], 64)])
@example([("stop", ""), ("push", BROKEN, [], 64), ("start", ""), ("restart", ""), ("rollback", 0)])
def test_no_sequence_of_commands_loses_a_setting_or_mixes_releases(commands):
    async def scenario(shop):
        for name, *arguments in commands:
            with suppress(DeployError):
                await getattr(shop, name)(*arguments)
            await shop.check()

    play(scenario)


def test_a_rollback_retains_bindings_and_names_the_variables_that_it_removes():
    async def scenario(shop):
        await shop.bind("orders")
        await shop.env("A", "1")
        await shop.rollback(1)
        await shop.check()
        assert "This removes A" in shop.lines

    play(scenario)


def test_a_rollback_restores_a_replaced_host_name_until_the_next_push():
    async def scenario(shop):
        await shop.push("one", ["typo.test"], 64)
        await shop.rollback(0)
        assert {*await shop.routes()} == {"a.test", "typo.test"}
        assert "This restores the route a.test" in shop.lines
        await shop.push("two", ["a.test"], 64)
        assert [*await shop.routes()] == ["a.test"]

    play(scenario)


def test_a_route_that_cannot_return_does_not_stop_a_rollback():
    async def scenario(shop):
        await shop.push("one", ["b.test"], 64)
        await shop.protect("b.test", "/admin")
        await shop.rollback(0)
        assert [*await shop.routes()] == ["b.test"]
        assert "warning: the route a.test is not restored" in shop.lines

    play(scenario)


def test_a_rollback_closes_an_app_again_unless_an_operator_has_added_a_host_name():
    async def scenario(shop):
        await shop.push("private", [], 64, no_route=True)
        await shop.push("public", ["b.test"], 64)
        await shop.rollback(0)
        assert not await shop.routes()
        await shop.push("public", ["b.test"], 64)
        await shop.route("c.test")
        await shop.rollback(0)
        assert {*await shop.routes()} == {"b.test", "c.test"}

    play(scenario)


def test_a_process_on_another_release_is_reported_until_a_restart():
    async def scenario(shop):
        await shop.push("one", [], 64)
        await shop.api.lrps.control("shop", ControlLrpRequest.ROLLBACK)
        assert (await shop.api.apps.get("shop")).app.other_releases == {"shop": 1}
        assert [x.other_releases for x in await shop.api.apps.list()] == [{"shop": 1}]
        await shop.restart("")
        await shop.check()
        assert not (await shop.api.apps.get("shop")).app.other_releases

    play(scenario)
