"""A release command is preceded by a moment of each database, and a rollback names it."""

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from diegod.deploy.apps import changes, database_moments, pushing, releasing
from diegod.deploy.apps.targets import PushTarget
from diegod.engines.valkey import VALKEY
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.resources import VolumeApi
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.record_pb2 import Task
from diegod.v1.volume_pb2 import VolumeBackup
from tests.unit.deploy.bindings.bound_shop import bound_shop
from tests.unit.raftbbs import bbs

pytestmark = pytest.mark.integration


@pytest.fixture
async def ann(tmp_path, monkeypatch):
    """The app uses PostgreSQL and Valkey. `ann.backup` and `ann.task` stand in for the cell."""

    async def back_up(request, caller):
        assert request.name == "db_jobs_default"
        yield await ann.backup()

    async def run_task(app, definition):
        ann.backups_before_command = ann.backup.await_count
        return ann.task

    monkeypatch.setattr(bbs, "TTL_S", 600.0)
    monkeypatch.setattr(releasing, "run_task", run_task)
    async with bound_shop(tmp_path / "m1") as ann:
        await ann.create("jobs", VALKEY)
        await ann.bind("jobs", "shop")
        ann.teams.handlers[VolumeApi.BACK_UP.name], ann.task = back_up, Task()
        backups = (VolumeBackup(taken_at={"seconds": x}, consistent=True) for x in (60, 120))
        ann.backup = AsyncMock(side_effect=backups)
        yield ann


async def migrate(ann, **options):
    web = {"type": "web", "command": "web", "memory_mb": 64}
    target = PushTarget("shop", Path(), AppConfig(processes=[web], release_command="up"), image="x")
    return await pushing.push_app(ann, ann.api, target, pushing.PushOptions(**options))


def line_with(ann, text):
    (index,) = (i for i, each in enumerate(ann.lines) if text in each)
    return index


async def created_at(ann, number):
    (release,) = (x for x in await ann.api.apps.releases("shop") if x.number == number)
    return f"{release.created_at.ToDatetime().isoformat()}Z"


async def test_a_rollback_names_the_moment_before_the_first_undone_command(ann):
    good = (await migrate(ann, with_release_command=False)).release
    assert ann.backup.await_count == 0

    ann.task.failed = True
    with pytest.raises(DeployError) as failure:
        await migrate(ann)
    assert ann.backups_before_command == 1
    ann.task.failed = False
    await migrate(ann)
    result = await changes.roll_back(ann, ann.api, "shop", good)

    first = good + 1
    assert result.restore_commands == (
        f"diegod db restore jobs --to 1970-01-01T00:01:00Z --as jobs-before-{first} --replacement",
        f"diegod db restore one --to {await created_at(ann, first)} --as one-before-{first} "
        "--replacement",
    )
    assert result.release_commands == ("up",)
    named = line_with(ann, f"`up` has run in releases {first} (failed), {first + 1}")
    assert named < line_with(ann, f"Rolling out release {result.release}")
    for shown in (ann.lines[named + 1 : named + 3], failure.value.details):
        assert [each.partition(": ")[2] for each in shown] == [*result.restore_commands]

    forward = await changes.roll_back(ann, ann.api, "shop", None)
    assert (forward.restore_commands, forward.release_commands) == ((), ())
    back = await changes.roll_back(ann, ann.api, "shop", None)  # to the first rollback
    assert (back.restore_commands, back.release_commands) == (result.restore_commands, ("up",))


async def test_a_skipped_command_is_not_named(ann):
    await migrate(ann, with_release_command=False)

    assert (await changes.roll_back(ann, ann.api, "shop", None)).release_commands == ()


async def test_a_failed_rollout_names_the_command_that_has_run(ann, monkeypatch):
    monkeypatch.setattr(
        releasing, "roll_out", AsyncMock(side_effect=DomainError(Reason.FAILED, ""))
    )
    ann.shown_command = lambda _: "(hidden)"

    with pytest.raises(DeployError):
        await migrate(ann)

    assert line_with(ann, "`(hidden)` has run in release") < line_with(ann, "db restore one")


@pytest.mark.parametrize(
    "outcome",
    [DomainError(Reason.FAILED, "the disk is full"), asyncio.Event().wait, [VolumeBackup()]],
    ids=["failed", "slow", "inconsistent"],
)
async def test_a_deployment_continues_without_its_backup(ann, monkeypatch, outcome):
    monkeypatch.setattr(database_moments, "BACKUP_TIMEOUT_S", 0.05)
    ann.backup = AsyncMock(side_effect=outcome)

    number = (await migrate(ann)).release

    assert any("warning: the backup of jobs has failed" in each for each in ann.lines)
    commands = (await changes.roll_back(ann, ann.api, "shop", None)).restore_commands
    assert f"jobs --to {await created_at(ann, number)} " in commands[0]
