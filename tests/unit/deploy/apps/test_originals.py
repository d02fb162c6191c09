"""A copy is as closed as its original, and gets none of its secrets or schedules.

The pushes and the BBS are real.
"""

import json
from copy import deepcopy

import pytest

from diegod.deploy.apps import changes, host_names, schedules
from diegod.deploy.apps.dry_run import plan_push
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.pushing import PushOptions, push_app
from diegod.deploy.apps.targets import push_targets
from diegod.models.deploy_errors import DeployError
from diegod.sdk import AsyncCluster
from diegod.specs.apps.copy_access import CLOSED
from diegod.v1.app_pb2 import AppConfig, GitCommit
from diegod.v1.record_pb2 import AppSchedule
from tests.unit.deploy.apps.test_command_sequences import OFFICE, Shop, without_cells
from tests.unit.raftbbs.api.git.connected import connected_shop
from tests.unit.raftbbs.api.teams import ADMIN, BLOG

CHARGE = {"name": "charge", "cron": "0 3 * * *", "command": "charge"}
LIVE = {"secrets": ["payments/key=KEY"], "schedules": [CHARGE], "routes": [{"route": "a.test"}]}
STAFF, NOTHING = {"basic_auth_secret": "staff"}, ([], [])
OPEN, PASSWORD = {"/": ("", [])}, {"/": ("staff", [])}


class Team(Shop):
    def __init__(self, teams, directory, user=ADMIN, domain="shop"):
        super().__init__(teams, user, domain)
        self.directory, self.domain = directory, domain

    def of(self, domain, user=ADMIN):
        return Team(self.teams, self.directory, user, domain)

    def target(self, name, manifest):
        entry = {"name": "billing", "docker": {"image": "one"}, **manifest}
        (self.directory / "manifest.yml").write_text(json.dumps({"applications": [entry]}))
        return push_targets(self, self.directory, name, ManifestOptions())[0]

    async def push(self, name="", manifest=LIVE, commit=None, **flags):
        options = PushOptions(flags=AppConfig(**flags), commit=commit)
        with without_cells(self):
            await push_app(self, self.api, self.target(name, manifest), options)

    async def web(self, name):
        (row,) = (await self.api.apps.get(name, domain=self.domain)).lrps
        return (await self.api.lrps.get(row.process_guid)).desired_lrp.definition

    async def set_route(self, name="billing", path="/", **options):
        """Replace the protection of a path, as `route set` does."""
        web = deepcopy(await self.web(name))
        route = web.routes.http[0] if path == "/" else web.routes.http.add(path=path)
        route.hostname = web.routes.http[0].hostname
        route.basic_auth_secret = options.get("basic_auth_secret", "")
        route.allow_from[:] = options.get("allow_from", ())
        await self.api.lrps.desire(web)

    async def access(self, name="pr-1"):
        routes = (await self.web(name)).routes.http
        return {x.path or "/": (x.basic_auth_secret, [*x.allow_from]) for x in routes}

    async def attached(self, name="pr-1"):
        rows = (await self.api.apps.get(name, domain=self.domain)).schedules
        secrets = [each.name for each in (await self.web(name)).secrets]
        return secrets, [each.app_schedule.command for each in rows]

    async def add_secrets(self, *names):
        for name in names:
            await self.api.secrets.set(name, {"key": b"value"}, domain=self.domain)


@pytest.fixture
async def team(tmp_path):
    (tmp_path / "billing").mkdir()
    async with connected_shop(tmp_path / "store") as teams:
        team = Team(teams, tmp_path / "billing")
        await team.add_secrets("payments", "sandbox", "staff", "testers")
        yield team


async def test_a_copy_has_only_the_secrets_and_schedules_that_the_user_attaches(team):
    await team.push()
    await team.push("pr-1", LIVE | {"build": {"secrets": ["payments/key=TOKEN"]}})
    assert (await team.attached(), await team.access()) == (NOTHING, OPEN)
    assert not (await team.api.apps.get("pr-1", domain="shop")).current_release.config.build.secrets
    assert any("--secret NAME/KEY=KEY" in each for each in team.lines)

    changed = {
        "secrets": ["payments/key=KEY", "staff/key=B"],
        "schedules": [CHARGE | {"cron": "@daily"}],
    }
    await team.push("pr-1", changed)
    await team.api.apps.remove("billing", domain="shop")
    await team.push("pr-1")
    assert await team.attached() == NOTHING

    await team.push(
        "pr-1", secrets=[{"name": "sandbox", "key": "key", "environment_variable": "KEY"}]
    )
    await schedules.set_schedule(team, team.api, "pr-1", AppSchedule(**CHARGE | {"command": "own"}))
    for manifest in (changed, {}):
        await team.push("pr-1", manifest)
        assert await team.attached() == (["sandbox"], ["own"])


async def test_a_copy_retains_what_it_got_before_and_gains_nothing(team):
    """Release 0.6 stored the same for a copy as a push without an original does."""
    await team.push("pr-1")
    assert await team.attached() == (["payments"], ["charge"])
    await team.push()
    await team.set_route(**STAFF)
    more = {"secrets": [*LIVE["secrets"], "staff/key=B"]}
    await team.push(
        "pr-1", more | {"schedules": [CHARGE | {"command": "new"}, CHARGE | {"name": "b"}]}
    )
    assert (await team.attached(), await team.access()) == ((["payments"], ["new"]), PASSWORD)
    await schedules.remove_schedule(team, team.api, "pr-1", "charge")
    await team.push("pr-1")
    assert await team.attached() == (["payments"], [])


async def test_each_push_applies_the_protection_of_the_original(team):
    await team.push()
    await team.push("pr-1")
    await team.set_route(**STAFF)
    await team.push("pr-1")
    assert await team.access() == PASSWORD
    await team.set_route(path="/admin", allow_from=OFFICE, **STAFF)
    await team.push("pr-1")
    assert await team.access() == PASSWORD | {"/admin": ("staff", OFFICE)}
    with without_cells(team):
        await changes.roll_back(team, team.api, "pr-1", 1)
    await team.push("pr-1", {"route-options": {"allow-from": ["0.0.0.0/0"]}})
    assert await team.access() == {"/": ("staff", ["0.0.0.0/0"]), "/admin": ("staff", OFFICE)}


async def test_an_operator_can_open_a_copy_or_give_it_another_password(team):
    await team.push()
    await team.set_route(**STAFF)
    await team.push("pr-1")
    await team.set_route("pr-1")
    await team.push("pr-1")
    assert await team.access() == OPEN
    await team.set_route("pr-1", basic_auth_secret="testers")
    await team.set_route(allow_from=OFFICE, **STAFF)
    await team.push("pr-1")
    assert await team.access() == {"/": ("testers", OFFICE)}


async def test_a_copy_of_an_app_without_a_route_is_closed(team):
    await team.push(no_route=True)
    await team.push("pr-1")
    assert await team.access() == {"/": ("", CLOSED)}
    await team.push(manifest={"routes": [{"route": "b.test"}]})
    await team.push("pr-1")
    assert await team.access() == OPEN


async def test_the_first_route_of_a_copy_is_protected(team):
    await team.push()
    await team.set_route(**STAFF)
    await team.push("pr-1", no_route=True)
    with without_cells(team):
        await host_names.add_host_name(team, team.api, "pr-1", "b.test")
    assert await team.access() == PASSWORD


async def test_a_copy_in_another_domain_needs_its_own_password(team):
    await team.push()
    await team.set_route(**STAFF)
    other = team.of("blog")
    with pytest.raises(DeployError) as error:
        await other.push("pr-1")
    assert "secret set staff -d blog" in "".join(error.value.details)
    await other.add_secrets("staff", "payments")
    await other.push("pr-1")
    assert (await other.attached(), await other.access()) == (NOTHING, PASSWORD)


async def test_a_user_who_cannot_read_the_original_gets_the_protection_of_the_manifest(team):
    await team.push()
    await team.teams.add_users()
    pipeline = team.of("blog", BLOG)
    await pipeline.push(
        "pr-1", LIVE | {"routes": [{"route": "a.test", "options": {"allow-from": OFFICE}}]}
    )
    assert (await pipeline.attached(), await pipeline.access()) == (NOTHING, {"/": ("", OFFICE)})
    assert any("only the protection in the manifest" in each for each in pipeline.lines)


async def test_without_a_name_in_the_manifest_the_original_is_of_the_same_project(team, tmp_path):
    nameless = {"name": None, "secrets": LIVE["secrets"]}
    await team.push(manifest=nameless)
    await team.set_route(**STAFF)
    await team.push("pr-1", nameless)
    assert (await team.attached(), await team.access()) == (NOTHING, PASSWORD)
    team.directory = tmp_path / "other" / "billing"
    team.directory.mkdir(parents=True)
    await team.push("other", nameless)
    assert await team.access("other") == OPEN


async def test_a_copy_that_is_deployed_from_git_is_as_closed_as_its_original(team):
    await team.push()
    await team.set_route(**STAFF)
    await team.teams.router("apps.test")
    await team.teams.commit()
    runner = team.of("shop", await team.teams.start())
    await runner.push("shop", commit=GitCommit(id="a" * 40))
    assert (await team.attached("shop"), await team.access("shop")) == (NOTHING, PASSWORD)
    shown = str(await runner.api.apps.get("billing", domain="shop"))
    assert not any(each in shown for each in ("payments", "charge", "sha256"))


async def test_the_sdk_creates_the_same_copy(team):
    await team.push()
    await team.set_route(**STAFF)
    with without_cells(team):
        await AsyncCluster(team.api).push(team.directory, name="pr-1", secrets={"A": "sandbox/key"})
    assert (await team.attached(), await team.access()) == ((["sandbox"], []), PASSWORD)


async def test_a_dry_run_names_what_a_copy_does_not_get(team):
    notes = " ".join(plan_push(team.target("pr-1", LIVE), AppConfig(), ()).notes)
    assert all(each in notes for each in ("billing exists", "secret payments", "(charge)"))
    assert not plan_push(team.target("", LIVE), AppConfig(), ()).notes
