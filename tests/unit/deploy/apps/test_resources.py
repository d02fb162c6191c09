"""A push creates what its manifest and app.json declare, and never replaces data or a key."""

import base64
import re
from unittest.mock import patch

import pytest
from ruamel.yaml import YAML

from diegod.deploy.apps import changes, database_bindings, host_names
from diegod.deploy.apps.resources import NeedsOperatorError
from diegod.deploy.apps.running_app import read_running_app
from diegod.deploy.databases.records import find_database
from diegod.models.errors import Reason
from diegod.specs.apps.export import export_manifest
from diegod.v1.app_pb2 import GitCommit
from diegod.v1.record_pb2 import Task
from tests.unit.deploy.apps.declaring_project import declaring_project
from tests.unit.deploy.apps.test_promotion import long_leases, manifest
from tests.unit.raftbbs.api.teams import ADMIN

pytestmark = pytest.mark.integration
__all__ = ["long_leases"]

JOBS = {"name": "jobs", "engine": "valkey"}
PARTS = {"PGHOST": "DATABASE_URL.host", "BROKER": "REDIS_URL.url", "SITE": "app.url"}
KEY = "generated_live/KEY"


@pytest.fixture
async def project(tmp_path):
    async with declaring_project(tmp_path) as project:
        yield project


def url(app):
    return f"http://{app}.apps.test"


async def unbind(project, name):
    database = await find_database(project.api, name)
    await database_bindings.unbind_app(project.ann, project.api, database, "live")


async def test_only_new_declarations_create_something(project):
    project.declare(databases=["data", JOBS], generated_secrets=["KEY"], references=PARTS)
    await project.push()
    expected = {"DATABASE_URL": "data/url", "REDIS_URL": "jobs/url", "KEY": KEY}
    expected |= {"PGHOST": "data/host", "BROKER": "jobs/url", "SITE": url("live")}
    assert await project.variables() == expected
    assert project.operations == [("create", "data", "postgres"), ("create", "jobs", "valkey")]

    stats = {"name": "stats", "as": "STATS_URL", "scheme": "postgres"}
    project.declare(databases=[stats, JOBS], generated_secrets=["KEY", "SALT"], references=PARTS)
    await project.push()
    added = {"STATS_URL": "stats/url.postgres", "SALT": "generated_live/SALT"}
    assert await project.variables() == expected | added
    assert project.operations[2:] == [("create", "stats", "postgres")]
    assert (await project.secret("generated_live")).changed_keys == ["SALT"]

    exported = export_manifest(await read_running_app(project.api, "live"))
    entry = exported.document["applications"][0]
    assert (entry["databases"], entry["services"]) == ([JOBS, stats], ["data"])
    assert (entry["generated-secrets"], entry["references"]) == (["KEY", "SALT"], PARTS)
    assert [*exported.notes, *exported.secrets, *exported.placeholders] == []


async def test_a_secret_is_generated_once_in_its_encoding(project):
    secrets = ["A", {"name": "B", "encoding": "base64url", "bytes": 16}]
    project.declare(generated_secrets=secrets)
    with patch.object(project.api.secrets, "set", wraps=project.api.secrets.set) as stored:
        await project.push()
        await project.api.apps.remove("live")
        await project.push(env={"PORT": "80"})
    [(_, values)] = [each.args for each in stored.call_args_list]
    assert len(bytes.fromhex(values["A"].decode())) == 32
    assert len(base64.urlsafe_b64decode(values["B"])) == 16


async def test_flags_and_present_values_win(project):
    project.declare(env={"OLD": "the key"})
    await project.push(env={"BY_HAND": "a key"})
    project.declare(databases=["data", JOBS], generated_secrets=["OLD", "BY_HAND", "FLAG"])
    output = await project.push(databases=["two"], env={"FLAG": "x", "REDIS_URL": "redis://a"})
    assert "data is not used, because DATABASE_URL comes from database two" in output
    await project.push()
    assert await project.variables() == {
        "OLD": "the key",
        "BY_HAND": "a key",
        "FLAG": "x",
        "DATABASE_URL": "two/url",
        "REDIS_URL": "redis://a",
    }
    assert not project.operations
    assert not await project.secret("generated_live")
    await project.push(unset=["OLD", "REDIS_URL"])
    variables = await project.variables()
    assert (variables["OLD"], variables["REDIS_URL"]) == ("generated_live/OLD", "jobs/url")


async def test_a_flag_can_name_a_declared_database(project):
    project.declare(databases=["data"])
    await project.push(databases=["data"])
    assert await project.variables() == {"DATABASE_URL": "data/url"}


async def test_references_follow_the_binding_and_the_address(project):
    references = {"PGHOST": "DATABASE_URL.host", "SITE": "app.url/a.b", "HOSTS": "app.hosts"}
    project.declare(databases=["data"], references=references, env={"TEXT": "$PGHOST app.url"})
    await project.push()
    await project.ann.move("data", "three")
    await host_names.add_host_name(project.ann, project.api, "live", "shop.example.com")
    expected = {"DATABASE_URL": "three/url", "PGHOST": "three/host", "TEXT": "$PGHOST app.url"}
    expected |= {"SITE": "http://shop.example.com/a.b", "HOSTS": "shop.example.com,live.apps.test"}
    assert await project.variables() == expected
    await changes.roll_back(project.ann, project.api, "live", 1)
    assert await project.variables() == expected
    await project.push()
    assert await project.variables() == expected
    await project.ann.bind("two", "live", replace=True)
    assert (await project.variables())["PGHOST"] == "two/host"

    await project.project.env("live", PGHOST="elsewhere", SITE="https://cdn.example.com")
    await project.push()
    assert {"elsewhere", "https://cdn.example.com"} <= {*(await project.variables()).values()}
    project.declare(databases=["data"], references={"USER": "DATABASE_URL.username"})
    await project.push()
    assert (await project.variables()).keys() == {"DATABASE_URL", "PGHOST", "SITE", "USER"}
    await changes.roll_back(project.ann, project.api, "live", 1)
    assert await project.variables() == expected | {"DATABASE_URL": "two/url", "PGHOST": "two/host"}


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"references": {"H": "DATABASE_URL.host"}}, "no bound database provides DATABASE_URL"),
        ({"references": {"U": "app.url"}, "no_route": True}, "the app has no HTTP route"),
        ({"databases": [JOBS], "references": {"D": "REDIS_URL.database"}}, "jobs has no database"),
        ({"databases": ["a", "b"]}, "a and b would both set DATABASE_URL"),
        ({"databases": [{"name": "a", "engine": "oracle"}]}, 'unknown engine "oracle"'),
        ({"databases": [{"name": "a", "extensions": ["nope"]}]}, "no such extension"),
        ({"databases": [{"name": "a", "scheme": "mariadb"}]}, "the scheme for PostgreSQL"),
        ({"databases": [{"name": "two", "engine": "valkey"}]}, "exists with the engine postgres"),
        ({"databases": ["one"]}, "one belongs to nightly, report, shop, web"),
    ],
)
async def test_a_wrong_declaration_deploys_nothing(project, keys, message):
    project.declare(**keys)
    error = await project.failure()
    assert message in " ".join([error.message, *error.details])
    assert project.project.builds == 0
    assert not project.operations


async def test_another_project_does_not_get_an_unbound_or_a_racing_database(project):
    project.owners |= {"two": "removed-app", "data": "faster-app"}
    for name, owner in project.owners.items():
        project.declare(databases=[name])
        error = await project.failure()
        assert (error.reason, f"belongs to {owner}" in error.message) == (
            Reason.RESOURCE_EXISTS,
            True,
        )
        assert not await project.secret(f"db_{name}_binding_live")
    project.declare(databases=[{"name": "two", "size": "4G"}])
    await project.push(databases=["two"])
    assert await project.variables() == {"DATABASE_URL": "two/url"}


@pytest.mark.parametrize("content", [b'{"env": {"A": "\xe9"}}', b'{"A": {"generator": "secret"},}'])
async def test_an_unreadable_app_json_stops_only_a_new_app(project, content):
    await project.push()
    (project.project.directory / "app.json").write_bytes(content)
    await project.push()
    assert re.search("app.json(:1|.* line 1 )", (await project.failure("other")).message)


async def test_apps_of_one_manifest_share_a_database(project):
    entries = ({"name": x, "memory": "64M", "databases": ["data"]} for x in ("live", "admin"))
    project.write({"manifest.yml": manifest(*entries)})
    await project.push()
    assert await project.variables("admin") == {"DATABASE_URL": "data/url"}
    assert len(project.operations) == 1


async def test_a_removed_database_is_not_revived_or_created_again(project):
    await project.push()
    project.declare(databases=["data"])
    await project.push()
    await unbind(project, "data")
    project.declare(databases=[{"name": "data", "size": "4G"}])
    await project.push()
    assert await project.variables() == {}
    await project.ann.teams.call(ADMIN, "DatabaseService/Remove", name="data")
    await changes.roll_back(project.ann, project.api, "live", 1)
    assert "data is declared, but remains unbound" in await project.push()
    assert await project.variables() == {}
    await project.api.apps.remove("live")
    error = await project.failure()
    assert error.reason is Reason.RESOURCE_CONFLICT
    assert "diegod db create data" in error.message
    assert len(project.operations) == 1


async def test_a_changed_option_only_enlarges(project):
    project.declare(databases=[{"name": "two", "size": "1G"}])
    assert "two retains its larger size" in await project.push()
    project.declare(databases=[{"name": "two", "size": "4G", "extensions": ["vector"]}])
    await project.push()
    await project.push()
    assert project.operations == [("update", "two", 4096, ("vector",))]


async def test_a_copy_gets_its_own_and_a_promotion_creates_what_is_new(project):
    project.declare(databases=["data"], generated_secrets=["KEY"])
    await project.push()
    await project.push("staging")
    project.declare(databases=["data", JOBS], generated_secrets=["KEY"], references=PARTS)
    await project.push("staging")
    assert await project.variables("staging") == {
        "DATABASE_URL": "staging-data/url",
        "PGHOST": "staging-data/host",
        "REDIS_URL": "staging-jobs/url",
        "BROKER": "staging-jobs/url",
        "KEY": "generated_staging/KEY",
        "SITE": url("staging"),
    }
    assert "This creates or updates the database jobs" in await project.project.promote()
    assert await project.variables() == {
        "DATABASE_URL": "data/url",
        "PGHOST": "data/host",
        "REDIS_URL": "jobs/url",
        "BROKER": "jobs/url",
        "KEY": KEY,
        "SITE": url("live"),
    }
    project.declare(databases=["data", JOBS], references={"PGHOST": "REDIS_URL.host"})
    await project.push("staging")
    variables = await project.variables("staging")
    assert (variables["PGHOST"], "SITE" in variables) == ("staging-jobs/host", False)


async def test_only_the_databases_of_an_expired_copy_are_removed(project):
    project.declare(databases=["data"], generated_secrets=["KEY"])
    for name in ("gone", "kept", "running"):
        await project.push(name, expires_in_ms=3_600_000)
    project.declare()
    await project.push("kept", expires_in_ms=0)
    project.declare(databases=["data"], generated_secrets=["KEY"])
    for name in ("gone", "kept"):
        await project.api.apps.remove(name)
    await project.push()
    assert [x for x in project.operations if x[0] == "remove"] == [("remove", "gone-data", True)]
    left = {each.name for each in await project.api.secrets.list()}
    assert {x for x in left if x.startswith(("gen", "exp"))} == {
        *("generated_kept", "generated_running", "generated_live", "expiring_running")
    }


async def test_a_commit_creates_nothing_in_production(project):
    project.declare(databases=["data"], generated_secrets=["KEY"])
    error = await project.failure(commit=GitCommit(id="1" * 40), manages_roles=False)
    assert isinstance(error, NeedsOperatorError)
    assert "(database data, secret KEY)" in error.message
    assert error.message.endswith("diegod app connect live -d default")
    assert (project.operations, await project.secret("generated_live")) == ([], None)


async def test_app_json_fills_the_variables_of_a_new_app(project):
    env = {"PLAIN": "a", "NUMBER": {"value": 1.50}, "FLAG": "no", "OWN": "no", "UNSET": "no"}
    env |= {"KEY": {"generator": "secret"}, "NEEDED": {}, "OPTIONAL": {"required": False}}
    env |= {"DATABASE_URL": "sqlite://", "SALT": "change me"}
    project.app_json(env=env | {"PLAIN": "wrong", "GONE": "wrong"})
    project.declare(env={"OWN": "manifest"})
    project.project.task_result.return_value = Task(failed=True)
    await project.failure(env={"FLAG": "flag"}, unset=["UNSET"])
    project.project.task_result.return_value = Task()
    project.app_json(env=env)
    project.declare(env={"OWN": "manifest"}, databases=["data"], generated_secrets=["SALT"])
    assert "app.json requires a value for NEEDED." in await project.push(unset=["UNSET"])
    expected = {"PLAIN": "a", "NUMBER": "1.5", "FLAG": "flag", "OWN": "manifest", "KEY": KEY}
    expected |= {"DATABASE_URL": "data/url", "SALT": "generated_live/SALT"}
    assert await project.variables() == expected
    project.app_json(env={"PLAIN": "b", "LATER": "b"})
    await project.push()
    assert await project.variables() == expected
    assert [x.path for x in (await project.plans())[0].retained] == ["env.FLAG"]


async def test_a_default_of_app_json_yields_to_the_manifest_and_to_a_framework(project):
    project.app_json(env={"MODE": "a", "DB_URL": "own", "JDBC_DATABASE_URL": "example"})
    project.write({"lib/driver.jar": ""})
    project.declare(databases=["data"])
    await project.push("staging")
    project.declare(databases=["data"], env={"MODE": "b"})
    await project.push("staging")
    expected = {"MODE": "b", "DB_URL": "own", "JDBC_DATABASE_URL": "staging-data/JDBC_DATABASE_URL"}
    assert expected.items() <= (await project.variables("staging")).items()


async def test_a_failed_first_push_can_be_corrected(project):
    project.declare(databases=["data"], generated_secrets=["KEY"])
    project.project.task_result.return_value = Task(failed=True)
    await project.failure()
    project.project.task_result.return_value = Task()
    project.declare(databases=["other"], generated_secrets=[{"name": "KEY", "bytes": 16}])
    output = await project.push()
    assert "diegod secret set generated_live KEY=-" in output
    assert await project.variables() == {"DATABASE_URL": "other/url", "KEY": KEY}


@pytest.mark.parametrize("steps", [("external", "own"), ("own", "external"), ("own", "other")])
async def test_a_rollback_does_not_split_the_databases(project, steps):
    for step in steps:
        if step == "own":
            references = {"PGHOST": "DATABASE_URL.host", "ALT": "DATABASE_URL.url"}
            project.declare(databases=["data"], references=references)
        elif step == "external":
            project.declare(env=dict.fromkeys(("DATABASE_URL", "PGHOST", "ALT"), "elsewhere"))
        await (
            project.ann.bind("two", "live", variable="ALT", replace=True)
            if step == "other"
            else project.push()
        )
    before = await project.variables()
    await changes.roll_back(project.ann, project.api, "live", 1)
    assert await project.variables() == before


async def test_the_lines_for_add_ons_work(project):
    reports = {"plan": "heroku-postgresql:mini", "as": "REPORTS"}
    project.app_json(addons=["heroku-postgresql", reports, "rediscloud:30", "sendgrid:starter"])
    output = await project.push()
    assert "the add-ons sendgrid of app.json" in output
    assert not project.operations
    line = output.partition("add this to the app in manifest.yml: ")[2].partition("\n")[0]
    project.declare(**YAML(typ="safe").load(line))
    assert "Not created" not in await project.push()
    assert await project.variables() == {
        "DATABASE_URL": "live-db/url",
        "REPORTS_URL": "live-reports/url",
        "REDISCLOUD_URL": "live-rediscloud/url",
    }
