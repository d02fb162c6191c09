"""The data of the pages for projects, volumes and routes, as the server sends it."""

import json
from collections.abc import AsyncIterator

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.one_off import ONE_OFF_TAG
from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp, Task, TaskSchedule, Volume
from diegod.v1.task_pb2 import GetTaskReply, ListSchedulesReply, ListTasksReply
from diegod.v1.user_pb2 import ListUsersReply, User
from diegod.v1.volume_pb2 import ListVolumesReply, VolumeStatus
from tests.unit.cli import records
from tests.unit.dashboard.site import Site, a_backup, a_site


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    async with a_site() as site:
        yield await site.admitted()


def tagged(row, domain: str, service: str):
    row.domain = domain
    if service:
        row.definition.metric_tags.update({PROJECT_TAG: domain, SERVICE_TAG: service})
    return row


def add_lrps(site: Site, *rows: DesiredLrp) -> None:
    by_guid = {row.process_guid: row for row in rows}
    site.cluster.calls["LrpService/Get"] = lambda request: GetLrpReply(
        desired_lrp=by_guid[request.process_guid]
    )
    for row in rows:
        site.add(desired_lrp=row)


def add_volumes(site: Site, *volumes: Volume) -> None:
    statuses = [VolumeStatus(volume=each) for each in volumes]
    site.cluster.calls["VolumeService/List"] = ListVolumesReply(volumes=statuses)


async def test_a_project_has_its_services_and_the_latest_run_of_each_job(site: Site) -> None:
    web = tagged(records.an_lrp_row("web-x1"), "shop", "web")
    web.needs.volumes.add(volume="shop_data")
    web.needs.image = "docker://shop:2.4@sha256:00"
    add_lrps(site, web, tagged(records.an_lrp_row("manual"), "shop", ""), records.an_lrp_row("x"))
    tasks = {
        guid: tagged(Task(task_guid=guid, created_at=records.ago(age_s)), "shop", service)
        for guid, age_s, service in (("new", 5, "migrate"), ("old", 9, "migrate"), ("run", 1, "sh"))
    }
    tasks["run"].definition.metric_tags[ONE_OFF_TAG] = "true"
    site.cluster.streams["TaskService/List"] = [ListTasksReply(tasks=tasks.values())]
    site.cluster.calls["TaskService/Get"] = lambda request: GetTaskReply(
        task=tasks[request.task_guid]
    )
    [project] = (await site.view("projects"))["projects"]
    job, service = project["services"]
    assert (project["name"], project["volumes"]) == ("shop", ["shop_data"])
    assert (job["name"], job["job"]["name"]) == ("migrate", "new")
    assert service == {"name": "web", "lrp": "web-x1", "image": "shop:2.4"}


async def test_each_definition_is_read_once(site: Site) -> None:
    add_lrps(site, records.an_lrp_row())
    for _ in range(2):
        assert await site.view("projects") == {"projects": []}
    assert len(site.cluster.asked("LrpService/Get")) == 1
    updated = tagged(records.an_lrp_row(), "default", "web")
    updated.definition_revision += 1
    add_lrps(site, updated)
    assert len((await site.view("projects"))["projects"]) == 1


async def test_a_volume_has_its_backups_and_their_schedule(site: Site) -> None:
    volume = Volume(name="data", domain="default", created_at=records.ago(1000))
    volume.driver_options["password"] = "s3cr3t"
    volume.local_backups.add(cell_id="c1", count=2, problem="the disk is full")
    add_volumes(site, volume)
    schedule = TaskSchedule(name="nightly", domain="default", cron="0 3 * * *", paused=True)
    schedule.task.CopyFrom(a_backup(""))
    site.cluster.streams["TaskScheduleService/List"] = [ListSchedulesReply(schedules=[schedule])]
    restore = a_backup("restore", age_s=10)
    restore.needs.volumes[0].written = True
    for task in (
        a_backup("of-an-earlier-volume", age_s=2000),
        a_backup("repaired", age_s=400, failed=True, result="[[["),
        a_backup("other-directory", age_s=300, index=1, failed=True, failure_reason="disk full"),
        a_backup("latest", age_s=200, result='{"files": 3, "bytes": "<b>"}'),
        restore,
    ):
        site.add(task=task)
    [row] = (await site.view("volumes"))["volumes"]
    assert [(x["count"], x["problem"]) for x in row["local_backups"]] == [(2, "the disk is full")]
    assert [each["task"] for each in row["backups"]] == ["latest", "other-directory", "repaired"]
    assert (row["last_success"]["task"], row["last_success"]["files"]) == ("latest", 3)
    assert "bytes" not in row["last_success"]
    assert (row["failure"]["task"], row["failure"]["reason"]) == ("other-directory", "disk full")
    assert [(each["name"], each["paused"]) for each in row["schedules"]] == [("nightly", True)]
    assert "s3cr3t" not in json.dumps(row)
    site.add(task=a_backup("retry", age_s=100, index=1))
    assert (await site.view("volumes"))["volumes"][0]["failure"] is None


async def test_a_restricted_user_gets_only_their_domains(site: Site) -> None:
    users = [User(name="alice", domains=["shop"]), User(name="bob", domains=["blog"])]
    site.cluster.calls["UserService/List"] = ListUsersReply(users=users)
    lrps = [tagged(records.an_lrp_row(name), name, name) for name in ("shop", "blog")]
    for lrp in lrps:
        lrp.routes.http[0].hostname = f"{lrp.domain}.example.com"
    add_lrps(site, *lrps)
    add_volumes(site, Volume(name="shop", domain="shop"), Volume(name="blog", domain="blog"))
    for name in ("projects", "routes", "volumes", "charts"):
        text = json.dumps(await site.view(name))
        assert (name, "shop" in text, "blog" in text) == (name, True, False)
    assert (await site.get("/view/charts/blog"))[0].status == 404
    assert (await site.view("history/900/project/shop"))["marks"]
    for path in ("900/lrp/blog", "900/project/blog", "soon/lrp/shop"):
        assert (await site.get(f"/view/history/{path}"))[0].status == 404
    site.cluster.calls["UserService/List"] = DomainError(Reason.UNAVAILABLE, "no leader")
    assert (await site.get("/view/routes"))[0].status == 502


async def test_routes_are_listed_without_the_state_of_routers(site: Site) -> None:
    site.cluster.calls["IngressService/Get"] = DomainError(Reason.UNAVAILABLE, "not here")
    add_lrps(site, records.an_lrp_row())
    view = await site.view("routes")
    assert [(each["name"], each["url"]) for each in view["routes"]] == [("web.example.com", "")]
    assert view["note"]
