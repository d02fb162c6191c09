"""The data of an app's settings, of a database's actions, and of the page "New app"."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from diegod.dashboard.cards import lrp_card
from diegod.dashboard.new_app import connect_command
from diegod.deploy.databases.summary import DatabaseState, DatabaseSummary, RestorablePeriod
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.user_pb2 import User
from diegod.views.databases import loss_warning
from tests.unit.dashboard.site import a_site, add_app, add_database

NEW_APP = {"name": "shop", "domain": "team", "url": "git@git.example:team/shop.git"}
NOW = datetime(2026, 12, 24, tzinfo=UTC)
ARCHIVE = {"repository": "s3:x", "restorable": (RestorablePeriod(NOW, NOW),)}


@pytest.fixture
async def site():
    async with a_site() as site:
        add_app(site)
        add_database(site, "")
        yield await site.admitted()


def titles(row):
    return [each["title"] for each in row["actions"]]


async def test_the_settings_have_no_values_and_no_variables_of_bindings(site):
    config = site.cluster.calls["AppService/Get"].current_release.config
    config.secrets.add(name="mail", key="key", environment_variable="MAIL")
    config.secrets.add(name="db_shop-db", key="role.diegod", environment_variable="OWNER")
    config.build.environment_variables["NPM"] = "s3cr3t"
    settings = await site.view("settings/default/shop")
    assert {each["name"]: titles(each) for each in settings["variables"]} == {
        "MAIL": ["Change MAIL", "Remove MAIL"],
        "OWNER": ["Remove OWNER"],
        "TOKEN": ["Change TOKEN", "Remove TOKEN"],
        "NPM": [],
    }
    assert [(x["name"], *titles(x)) for x in settings["bindings"]] == [
        ("shop-db", "Unbind shop-db")
    ]
    assert "s3cr3t" not in json.dumps(settings)
    assert (await site.view("variables/default/shop"))["app"] == {"TOKEN": "s3cr3t"}


async def test_a_reader_gets_no_actions(site):
    paths = ("settings/default/shop", "databases", "databases/default/shop-db")
    assert all(['"action":' in json.dumps(await site.view(each)) for each in paths])
    site.cluster.calls["UserService/List"].users.add(name="alice", role=User.READER)
    assert not any(['"action":' in json.dumps(await site.view(each)) for each in paths])


async def test_an_interrupted_restore_can_be_finished_with_its_exact_moment(site):
    operation = site.cluster.calls["DatabaseService/List"].databases[0].operation
    operation.kind, operation.source, operation.is_replacement = "RESTORE", "old", True
    operation.moment.FromJsonString("2026-12-24T08:00:00.123456Z")
    offer = (await site.view("databases/default/shop-db"))["databases"][0]["actions"][0]
    assert (offer["title"], offer["name"], offer["values"]) == (
        "Finish the restore",
        "old",
        {"database": "shop-db", "moment": "2026-12-24T08:00:00.123456Z", "use": "--replacement"},
    )


async def test_a_new_database_is_offered_in_the_domain_of_the_user(site):
    users = site.cluster.calls["UserService/List"].users
    users.add(name="alice", role=User.OPERATOR, domains=["team"])
    [offer] = (await site.view("databases"))["actions"]
    assert (offer["domain"], offer["values"]) == ("team", {"engine": "postgres"})


@pytest.mark.parametrize(
    ("facts", "warning"),
    [
        ({}, "no off-site copy"),
        ({"has_offsite_repository": True}, "no off-site copy"),
        (ARCHIVE | {"repository": ""}, "no off-site copy"),
        (ARCHIVE | {"key_survives": False, "volume_backup_at": NOW}, "no off-site copy"),
        ({"key_survives": True}, "copy not checked"),
        (ARCHIVE | {"key_survives": True}, ""),
        ({"volume_backup_at": NOW}, ""),
        ({"replica_cell_ids": ("cell-2",)}, ""),
    ],
)
def test_a_database_that_would_not_survive_its_machine_is_marked(facts, warning):
    summary = DatabaseSummary(
        **dict.fromkeys(("name", "domain", "engine", "version", "host", "cell_id", "volume"), "a"),
        **dict.fromkeys(("apps", "alarms", "replica_cell_ids"), ()),
        **dict.fromkeys(("memory_mb", "volume_backup_at")),
        state=DatabaseState.RUNNING,
        port=1,
        has_offsite_repository=False,
    )
    assert loss_warning(replace(summary, **facts)) == warning


def test_only_the_services_of_users_have_no_owner():
    rows = (
        DesiredLrp(process_guid="web"),
        DesiredLrp(process_guid="git_poller-1a", name="git_poller"),
        DesiredLrp(process_guid="shop", app="shop"),
        DesiredLrp(process_guid="db", domain="team", needs={"volumes": [{"volume": "db_db_team"}]}),
    )
    assert [lrp_card(each, (), 0)["owner"] for each in rows] == ["", "diegod", "app", "database"]


def test_the_command_of_a_new_app_quotes_its_values():
    form = NEW_APP | {"name": " shop ", "branch": "a;b", "database": "shop-db"}
    assert connect_command(form, None) == {
        "command": f"diegod app connect shop {NEW_APP['url']} -d team --branch 'a;b' --db shop-db"
    }


def test_an_empty_branch_returns_a_connected_app_to_the_default_branch():
    assert connect_command(NEW_APP | {"is_connected": True}, None)["command"].endswith(" HEAD")
    assert "--branch" not in connect_command(NEW_APP, None)["command"]


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("name", "My Shop"),
        ("name", "\ud800"),
        ("domain", ""),
        ("url", "https://ann:s3cr3t@git.example/a"),
        ("url", "/etc/passwd"),
        ("branch", "--force"),
        ("database", ["a"]),
    ],
)
def test_an_invalid_field_of_a_new_app_is_named(field, value):
    result = connect_command(NEW_APP | {field: value}, None)
    assert [*result["problems"]] == [field]
    assert "s3cr3t" not in json.dumps(result)
