"""Which cell gets which repository, and which volumes `status` reports as not covered."""

from types import SimpleNamespace

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryRequest as Open
from diegod.models.backups.volumes import destination_id
from diegod.models.definitions.features import NO_LOCAL_BACKUPS
from diegod.models.errors import Reason
from diegod.raftbbs.api.resources.volume_coverage import coverage, unrestorable
from diegod.raftbbs.api.resources.volume_repositories import VolumeRepositoryService
from diegod.raftbbs.api.resources.volumes import VolumeService
from diegod.raftbbs.offsite.reporting import ResultAlarms
from diegod.security.identity import Principal, Role
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.record_pb2 import Cell, Volume
from diegod.v1.volume_pb2 import ListVolumesRequest
from tests.unit.raftbbs.bbs import ANN, C1, CLUSTER, refused, running

DESTINATION = BackupDestination(address="/backups", password="of the cluster")
C2, C3 = Principal(CLUSTER, Role.CELL, "c2"), Principal(CLUSTER, Role.CELL, "c3")
MEMBER = Principal(CLUSTER, Role.BBS, "m1")
LATER = 4_000_000_000


@pytest.fixture
async def bbs(tmp_path):
    """A member with one volume per cell, named after that cell."""
    async with running(tmp_path / "m1") as bbs:
        await bbs.in_latest_format()
        await bbs.done(ANN, set_up_backups=c.SetUpBackups(destination=DESTINATION))
        for cell, domain in ((C1, "shop"), (C2, "shop"), (C3, "blog")):
            row = Cell(cell_id=cell.id)
            await bbs.done(cell, register_cell=c.RegisterCell(cell=row))
            volume = Volume(name=cell.id, domain=domain)
            await bbs.done(ANN, create_volume=c.CreateVolume(volume=volume))
            use = c.UseVolume(name=cell.id, work_domain=domain, folder_id="f")
            await bbs.done(cell, use_volume=use)
        yield bbs


async def test_a_cell_gets_only_the_repositories_of_its_volumes(bbs):
    service = VolumeRepositoryService(bbs.handle, lambda: 1.0)
    shop = await service.open(Open(domain="shop", claim=Open.CREATE), C1)
    blog = await service.open(Open(domain="blog", claim=Open.CREATE), C3)
    assert len({shop.repository.password, blog.repository.password, DESTINATION.password}) == 3
    assert (await refused(service.open(Open(domain="blog"), C1))).reason is Reason.PERMISSION_DENIED
    second = await service.open(Open(domain="shop", claim=Open.CREATE), C2)
    assert [each.is_granted for each in (shop, blog, second)] == [True, True, False]


async def test_volumes_without_a_current_backup_are_due_and_not_covered(bbs):
    async def due() -> list[str]:
        reply = await VolumeService(bbs.handle, None, lambda: LATER).list(ListVolumesRequest(), C1)
        return [each.volume.name for each in reply.volumes if each.due_indexes]

    at = {"seconds": LATER}
    good = {"taken_at": at, "destination_id": destination_id(DESTINATION)}
    for cell, state in ((C1, good), (C2, {"problem": "restic is not installed"})):
        report = c.ReportVolumeBackup(
            name=cell.id, folder_id="f", backup={"attempted_at": at, **state}
        )
        await bbs.done(cell, report_volume_backup=report)
    listed = await VolumeService(bbs.handle).list(ListVolumesRequest(), ANN)
    assert [each.volume.name for each in listed.volumes if each.backed_up_indexes] == ["c1"]
    await bbs.done(
        ANN, create_volume=c.CreateVolume(volume=Volume(name="n", domain="d", driver="nfs"))
    )
    with bbs.handle.state() as state:
        assert coverage(state, LATER) == [
            "volume c2: its last backup failed on c2: restic is not installed",
            "volume c3: it has no backup yet",
            "volume n: the driver nfs stores its data",
        ]
        assert coverage(state, LATER + 86_400)[0] == "volume c1: its newest backup is 24.0 h old"
    assert await due() == ["c3"]
    await bbs.done(ANN, turn_off_backups=c.TurnOffBackups())
    assert await due() == []


async def back_up(bbs, taken_at=LATER):
    backup = {"snapshot_id": "0a" * 4, "destination_id": destination_id(DESTINATION)}
    backup |= {"taken_at": {"seconds": taken_at}, "attempted_at": {"seconds": taken_at}}
    report = c.ReportVolumeBackup(name="c1", folder_id="f", backup=backup)
    await bbs.done(C1, report_volume_backup=report)


async def test_a_repository_is_created_again_only_after_another_setup(bbs):
    service = VolumeRepositoryService(bbs.handle, lambda: 1.0)
    await back_up(bbs)
    reply = await service.open(Open(domain="shop", claim=Open.CREATE), C2)
    assert (reply.must_exist, reply.is_granted) == (True, False)
    await back_up(bbs, taken_at=1)  # before the setup
    assert (await service.open(Open(domain="shop", claim=Open.CREATE), C2)).is_granted


async def test_a_volume_whose_newest_backup_is_damaged_is_not_covered(bbs):
    def report(domain="shop", damaged="0a" * 4):
        state = {"domain": domain, "damaged_ids": [damaged]}
        return c.ReportRepository(destination_id=destination_id(DESTINATION), state=state)

    def lines():
        with bbs.handle.state() as state:
            return [each.text for each in unrestorable(state)]

    await back_up(bbs)
    for rejected in (report(domain="blog"), report(damaged="\x1b[2J")):
        assert (await bbs.say(C2, report_repository=rejected)).reason
    assert lines() == []
    await bbs.done(C2, report_repository=report())
    assert lines() == ["volume c1: its newest backup cannot be restored"]


async def test_a_check_applies_only_to_its_destination(bbs):
    state = {"domain": "shop"}
    report = c.ReportRepository(destination_id=destination_id(DESTINATION), state=state)
    await bbs.done(C1, report_repository=report)
    moved = BackupDestination(address="/elsewhere")
    await bbs.done(ANN, set_up_backups=c.SetUpBackups(destination=moved))
    assert (await bbs.say(C1, report_repository=report)).reason == Reason.RESOURCE_CONFLICT


async def test_volumes_with_a_driver_get_no_local_backups(bbs):
    volume = Volume(name="n", domain="d", driver="nfs")
    await bbs.done(ANN, create_volume=c.CreateVolume(volume=volume))
    listed = (await VolumeService(bbs.handle).list(ListVolumesRequest(), C1)).volumes
    assert [each.volume.name for each in listed if not each.gets_local_backups] == ["n"]


async def test_a_cell_can_turn_local_backups_off(bbs):
    row = Cell(cell_id="c2", features=[NO_LOCAL_BACKUPS])
    await bbs.done(C2, register_cell=c.RegisterCell(cell=row))
    listed = (await VolumeService(bbs.handle).list(ListVolumesRequest(), ANN)).volumes
    assert [each.volume.name for each in listed if not each.gets_local_backups] == ["c2"]


async def test_a_backup_is_a_problem_after_two_intervals_and_the_time_for_an_attempt(bbs):
    clock = SimpleNamespace(wall=lambda: clock.now, monotonic=lambda: clock.now)
    results = ResultAlarms(clock)

    def verdicts(hours):
        clock.now = LATER + hours * 3600
        with bbs.handle.state() as state:
            found = {each.subject: each.is_warning for each in results.find(state)}
        names = {None: "none", True: "warning", False: "problem"}
        return {names[found.get(each)] for each in ("repository/cluster", "volume/c1")}

    async def attempt(hours, failure=""):
        at = {"seconds": LATER + hours * 3600}
        state = {"attempted_at": at, "failure": failure}
        state["verified_backup_at"] = {"seconds": LATER} if failure else at
        report = c.ReportBackup(address=DESTINATION.address, state=state)
        await bbs.done(MEMBER, report_backup=report)
        if failure:
            backup = {"attempted_at": at, "problem": failure}
            report = c.ReportVolumeBackup(name="c1", folder_id="f", backup=backup)
            await bbs.done(C1, report_volume_backup=report)
        else:
            await back_up(bbs, at["seconds"])

    await attempt(0)
    assert verdicts(7) == {"none"}
    await attempt(11, "it is gone")
    assert verdicts(11) == {"warning"}
    assert verdicts(100) == {"warning"}  # the machines were off
    await attempt(100, "it is gone")
    assert verdicts(100) == {"problem"}
    await attempt(101)
    assert verdicts(101) == {"none"}
    assert verdicts(200) == {"warning"}
    assert verdicts(201.1) == {"problem"}  # the attempt hangs
