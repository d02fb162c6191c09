"""The operation of a database in `db show`, `db ls` and the dashboard."""

import json

import pytest

from diegod.deploy.databases.inspection import list_summaries
from diegod.engines.valkey import VALKEY
from diegod.v1.database_pb2 import Database
from diegod.views.databases import database_fields, database_view
from tests.unit.dashboard.site import a_site, add_app, add_database

NOW = 1_800_000_000
ANN = {"by": "user/ann", "since": {"seconds": NOW - 120}}
RUNNING = ANN | {"kind": "UPDATE", "state": "RUNNING", "step": "Building", "progress": "on c1"}
STUCK = RUNNING | {"state": "STUCK", "problem": "no room"}


@pytest.fixture
async def site():
    async with a_site() as site:
        add_app(site)
        add_database(site, "")
        yield await site.admitted()


def record(site, **fields):
    stored = site.cluster.calls["DatabaseService/List"].databases[0]
    stored.MergeFrom(Database(**{"revision": 2**41, "has_server": True, **fields}))


async def page(site):
    return (await site.view("databases/default/shop-db"))["databases"][0]


async def summary(site):
    return (await list_summaries(site.client))[0]


async def shown(site):
    return {name: text for name, text in database_fields(await summary(site), NOW) if text}


async def listed(site):
    rows = [await summary(site)]
    columns = (each for each in database_view(NOW).columns if each.is_shown(rows, wide=False))
    return {each.title: each.text(rows[0]) for each in columns}


async def test_a_healthy_operation_has_its_step_and_nothing_to_finish(site):
    assert "OPERATION" not in await listed(site)
    record(site, operation=RUNNING)
    fields, row = await shown(site), await page(site)

    assert fields["operation"] == "update in progress. user/ann started it 2m ago"
    assert (fields["step"], fields["progress"]) == ("Building", "on c1")
    assert fields["revision"] == row["revision"] == str(2**41)
    activity = (await listed(site))["OPERATION"]
    assert activity == row["operation"]["activity"] == "user/ann: Building: on c1"
    assert "finish" not in json.dumps([[*fields], row["commands"]])
    assert [each["title"] for each in row["actions"]] == ["Restore"]


async def test_the_json_form_retains_the_keys_of_0_6(site):
    record(site, operation=STUCK)
    form = json.loads(json.dumps((await summary(site)).form()))
    assert (form["operation"], form["operation_command"]) == ("update", "")
    assert form["current_operation"] == {
        "kind": "update",
        "state": "stuck",
        "by": "user/ann",
        "since": "2027-01-15T07:58:00Z",
        "ended_at": None,
        "step": "Building",
        "progress": "on c1",
        "problem": "no room",
        "cancel_command": "diegod db recover shop-db -d default",
        "restored_at": None,
    }


@pytest.mark.parametrize(
    ("kind", "has_server", "command"),
    [("UPDATE", True, "db recover shop-db"), ("CREATE", False, "db rm shop-db --delete-data")],
)
async def test_a_stuck_operation_has_its_cause_and_its_cancellation(
    site, kind, has_server, command
):
    record(site, operation=STUCK | {"kind": kind}, has_server=has_server)
    fields, offer = await shown(site), (await page(site))["actions"][0]
    assert (fields["cause"], "to finish it" in fields) == ("no room", False)
    assert set(command.split()) < set(fields["to cancel it"].split())
    assert (offer["title"].split()[0], offer["command"].endswith(command)) == ("Cancel", True)


@pytest.mark.parametrize(
    ("operation", "command"),
    [
        ({"kind": "CREATE"}, "db create shop-db"),
        (
            {"kind": "UPDATE", "change": {"size_mb": 9, "settings": {"a": "1", "b": ""}}},
            "db update shop-db --size=9 --set=a=1 --set=b=",
        ),
        ({"kind": "CONVERT", "memory_mb": 600}, "db update shop-db --memory=600 --replicas=3"),
        ({"kind": "ROTATE", "workload": "shop"}, "db rotate shop-db shop"),
        ({"kind": "MOVE", "source": "shop-db", "target": "new"}, "db bind new --from OLD"),
        ({"kind": "RECOVER"}, "db recover shop-db"),
        ({"kind": "REMOVE"}, "db rm shop-db"),
        ({"kind": "DELETE"}, "db rm shop-db --delete-data"),
    ],
)
async def test_an_operation_that_waits_for_a_user_can_be_finished(site, operation, command):
    record(site, operation=ANN | operation)
    offer = (await page(site))["actions"][0]
    assert offer["title"].startswith("Finish the ")
    assert (offer["command"], bool(offer["warning"])) == (f"diegod --context prod {command}", True)
    assert (await shown(site))["to finish it"].split()[:4] == ["diegod", *command.split()[:3]]


async def test_a_deletion_that_waits_for_a_user_can_also_be_cancelled(site):
    record(site, operation=ANN | {"kind": "DELETE"})
    assert (await page(site))["actions"][1]["title"] == "Cancel the deletion"
    assert "db create shop-db" in (await shown(site))["to cancel it"]


@pytest.mark.parametrize(
    ("state", "text"),
    [("FAILED", "the update that user/ann started failed 1m ago: no room"), ("SUCCEEDED", None)],
)
async def test_the_last_operation_is_shown_if_it_has_failed(site, state, text):
    record(site, last_operation=STUCK | {"state": state, "ended_at": {"seconds": NOW - 60}})
    assert (await shown(site)).get("last operation") == text
    assert ("failed update" in (await listed(site))["STATE"]) == bool(text)
    assert bool((await page(site))["operation"]) == bool(text)


async def test_an_engine_without_an_archive_is_offered_a_restore_and_a_rollback_names_it(site):
    calls = site.cluster.calls
    record(site, data_format=VALKEY.data_format)
    calls["SecretService/List"].secrets[-2].keys[:] = [VALKEY.data_format]
    status = calls["VolumeService/List"].volumes[-1]
    status.gets_local_backups, status.volume.replicated_by = True, ""
    status.database.report.ClearField("recovery")
    status.volume.local_backups.add(cell_id="cell-1", count=2)
    release = calls["AppService/ListReleases"].releases[1]
    release.runs_release_command, release.config.release_command = True, "./migrate"
    release.database_moments.add(database="shop-db", backup_at={"seconds": 60})

    row, (app,) = await page(site), (await site.view("apps/default/shop"))["apps"]

    (offer,) = (each for each in row["actions"] if each["title"] == "Restore")
    assert "newest backup" in offer["warning"]
    assert ["local backups", "2 on the disk of cell-1"] in row["recovery"]
    assert "db restore shop-db --to 1970-01-01T00:01:00Z" in app["actions"][0]["warning"]
    assert "`./migrate` has run" in app["actions"][0]["warning"]
