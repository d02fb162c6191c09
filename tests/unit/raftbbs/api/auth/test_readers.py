"""The role `reader` sees no password of a definition, and no row in a database's log."""

import pytest

from diegod.models.databases.servers import runs_server, tools_version
from diegod.raftbbs.api.auth.redaction import HIDDEN, without_secrets
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, Change, Task, Transition
from diegod.v1.stream_pb2 import ListLogsReply, ListLogsRequest, LogChunk, ReadLogsReply
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, EVERY, SHOP, service, two_teams
from tests.unit.raftbbs.core.databases.stored_shop import server

COMMAND = {"path": "redis", "args": ["--requirepass", "hush"]}
URL = "https://ann:hush@files.test/hush?signature=hush"
SHARED = {
    "action": {"serial": {"actions": [{"run": COMMAND}, {"upload": {"to": URL}}]}},
    "volume_mounted_files": [{"path": "/etc/app.conf", "content": "hush"}],
    "metric_tags": {"users": "hush", "compose.service": "cache"},
    "annotation": "hush",
}
CHECKS = {
    "checks": [{"command_check": COMMAND}, {"http_check": {"path": "/up?token=hush"}}],
    "readiness_checks": [{"plugin_check": {"settings": {"password": "hush"}}}],
    "status_check": {"command": ["sh", "-c", "ping -a hush"]},
}
APP = {
    "release_command": "PASSWORD=hush migrate",
    "processes": [
        {"command": "hush", "sidecars": [{"command": "hush"}], "health_check_path": "/?hush"}
    ],
    "schedules": [{"command": "hush"}],
    "build": {"steps": {"command": "hush"}},
}


@pytest.mark.parametrize(
    "message",
    [
        LrpDefinition(**SHARED, check_definition=CHECKS, setup={"download": {"from": URL}}),
        TaskDefinition(**SHARED, run_before=COMMAND, completion_callback_url=URL),
        Release(config={**APP, "manifest": APP}),
        Change(task_schedule={"app_schedule": {"command": "hush"}}),
        Task(callback={"url": URL, "annotation": "hush"}),
        Database(settings={"app.jwt_secret": "hush"}),
        ActualLrp(crash_reason="exited with status 1; last output: Failing row contains (hush)"),
        ActualLrp(health_reason="sh exited with status 6: cannot log in with hush"),
        Transition(detail="not ready: 500 from http://a:hush@10.0.0.1/up?token=hush"),
    ],
    ids=lambda message: message.DESCRIPTOR.name,
)
def test_no_field_has_a_password(message):
    assert "hush" not in str(without_secrets(message))


def test_the_state_that_clients_compute_from_remains():
    shown = without_secrets(server(tools=6))
    assert (tools_version(shown), shown.metric_tags) == (6, server().metric_tags)
    assert runs_server(shown, "default", "shop")
    lrp = without_secrets(LrpDefinition(**SHARED, rootfs="docker://redis:7@sha256:ab"))
    assert lrp.metric_tags == {"users": "(hidden)", "compose.service": "cache"}
    assert lrp.action.serial.actions[0].run.path == "redis"
    assert lrp.rootfs == "docker://redis:7@sha256:ab"


async def test_a_readers_request_does_not_change_what_an_operator_gets(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.call(ADMIN, "UserService/Set", name=BLOG.id, role=User.READER)
        await teams.lrp(SHOP, service("cache", "shop", action={"run": COMMAND}))
        for name in ("LrpService/Get", "LrpService/History"):
            assert "hush" not in str(await teams.call(BLOG, name, process_guid="cache"))
        assert "hush" in str(await teams.call(SHOP, "LrpService/Get", process_guid="cache"))


class CellWithLog:
    """A dialer for a cell that has the log of a former instance."""

    def __init__(self, owner):
        self.owner = owner

    async def stream(self, address, method, request, timeout_s):
        if isinstance(request, ListLogsRequest):
            yield ListLogsReply(logs=[{"owner": self.owner}] if self.owner else [])
            return
        story = LogChunk(stream=LogChunk.CELL, data=b"exited; last output: row\nremoved\n")
        yield ReadLogsReply(chunks=[LogChunk(data=b"row\n"), LogChunk(data=b"row\n"), story])


@pytest.mark.parametrize(
    ("owner", "rows"),
    [({"name": "web"}, 2), ({"name": "removed", "is_database": True}, 0), (None, 0)],
)
async def test_the_cell_decides_whether_a_former_instance_was_a_database(tmp_path, owner, rows):
    async def lines(caller):
        request = {"instance_guid": "i", "cell_id": "c1", "former_process_guid": "web"}
        replies = await teams.call(caller, "LogService/Read", **request)
        return b"".join(chunk.data for each in replies for chunk in each.chunks).splitlines()

    async with two_teams(tmp_path / "m1", CellWithLog(owner)) as teams:
        await teams.register()
        await teams.lrp(SHOP, service("web", "shop"))
        await teams.call(ADMIN, "UserService/Set", name=BLOG.id, role=User.READER)
        shown = await lines(BLOG)
        assert (sum(x.endswith(b"row") for x in shown), shown[-1]) == (rows, b"removed")
        assert sum(x.endswith(b"row") for x in await lines(EVERY)) == 3


def test_every_value_of_a_map_is_hidden():
    for count in range(1, 60):
        variables = {f"NAME_{count}_{each}": "hush" for each in range(count)}
        shown = without_secrets(AppConfig(environment_variables=variables)).environment_variables
        assert {*shown.values()} == {HIDDEN}
