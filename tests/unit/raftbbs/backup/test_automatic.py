"""Automatic backups: creation, verification, pruning, the `after` hook, and restores."""

import asyncio
import json
import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from diegod.config.schema import (
    BackupSettings,
    BbsSettings,
    ClusterSettings,
    EncryptionSettings,
    NodeSettings,
    Settings,
)
from diegod.models.cluster.epochs import first_revision
from diegod.process import directory_lock
from diegod.process.encryption_keys import keyring_from, load_configured_keyring
from diegod.process.statuses import StartError
from diegod.raftbbs.backup import automatic, check_store, file
from diegod.raftbbs.backup.automatic import (
    HOUR_S,
    BackupFailed,
    Backups,
    backed_up,
    problems_of,
)
from diegod.raftbbs.backup.catalog import SUFFIX, UNVERIFIED, find_backups
from diegod.raftbbs.backup.check_store import check_in_subprocess
from diegod.raftbbs.backup.copying import take
from diegod.raftbbs.backup.file import BackupRefused
from diegod.raftbbs.member import Member
from diegod.raftbbs.offline.restore import ASIDE_FOLDER, recover, restore
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.environment import DATA_FILE, Environment
from diegod.raftbbs.store.key_registry import read_registry, unlock
from diegod.world.ids import SeededIds
from diegod.world.programs import run_program
from tests.unit.raftbbs.backup.stores import BIRTH, COMMANDS, a_store
from tests.unit.raftbbs.bbs import running

pytestmark = pytest.mark.long

BEGIN_S = 1_900_000_000.0


@dataclass
class WallClock:
    """A wall clock that the test sets."""

    at_s: float = BEGIN_S

    def wall(self) -> float:
        return self.at_s

    def monotonic(self) -> float:
        return self.at_s

    def boottime(self) -> float:
        return self.at_s


CLOCK, IDS = WallClock(BEGIN_S + HOUR_S), SeededIds(1)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Environment]:
    with a_store(tmp_path / "member" / "store") as environment:
        yield environment


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "backups"


def _bbs(**backup: Any) -> BbsSettings:
    return BbsSettings(backup=BackupSettings(**backup))


def _settings(tmp_path: Path, node: str = "m1", **backup: Any) -> Settings:
    return Settings(
        cluster=ClusterSettings(name="prod"),
        node=NodeSettings(id=node, data_dir=str(tmp_path / "new")),
        bbs=_bbs(**backup),
    )


def test_a_backup_gets_its_final_name_after_verification(
    store: Environment, directory: Path
) -> None:
    path = backed_up(store, BIRTH, directory, BEGIN_S)
    assert path.name == "prod-m1-20300317T174640.000000Z.backup"
    assert os.listdir(directory) == [path.name]
    assert directory.stat().st_mode & 0o777 == 0o700
    assert not (store.path / automatic.COPY_FOLDER).exists()
    (kept,) = find_backups(directory, "prod")
    assert kept.verified
    assert kept.manifest.revision == len(COMMANDS)
    assert problems_of(path) == []


def test_a_backup_that_fails_verification_is_marked_unverified(
    store: Environment, directory: Path
) -> None:
    """A task lacks its `task_number` entry, so the copy is invalid despite a correct digest."""
    with store.begin_write() as transaction:
        transaction.delete(store.table("task_number"), b"waits")
    with pytest.raises(BackupFailed, match="task_number does not match the table task"):
        backed_up(store, BIRTH, directory, BEGIN_S)
    (kept,) = find_backups(directory, "prod")
    assert not kept.verified
    assert kept.path.name.endswith(SUFFIX + UNVERIFIED)


def test_unrelated_files_are_not_listed(store: Environment, directory: Path) -> None:
    ours = backed_up(store, BIRTH, directory, BEGIN_S)
    (directory / f"notes{SUFFIX}").write_text("not a backup")
    other = replace(file.read_manifest(ours), cluster_name="other")
    data = ours.read_bytes()[-other.size :]
    (directory / f"other{SUFFIX}").write_bytes(file.header(other) + data)
    assert [each.path for each in find_backups(directory, "prod")] == [ours]
    assert find_backups(directory, "prod", "m2") == []


def test_damaged_pages_are_detected_without_crashing_the_caller(tmp_path: Path) -> None:
    """The check runs in a subprocess, so it does not matter how LMDB reacts to the damage."""
    with a_store(tmp_path / "store"):
        pass
    data = tmp_path / "store" / DATA_FILE
    content = data.read_bytes()
    outcomes = []
    for page in range(2, len(content) // 4096, 8):
        damaged = bytearray(content)
        damaged[page * 4096 : page * 4096 + 16] = b"\xa5" * 16
        data.write_bytes(damaged)
        outcomes.append(check_in_subprocess(tmp_path / "store").problems)
    assert any(outcomes)
    data.write_bytes(content)
    assert check_in_subprocess(tmp_path / "store").problems == []


@pytest.fixture
def member(store: Environment) -> Member:
    """A member with only the parts that automatic backups need. It is never ticked."""
    stand_in = SimpleNamespace(
        environment=store,
        identity=BIRTH,
        alarm_sources=[],
        apart=asyncio.to_thread,
    )
    return cast(Member, stand_in)


def _alarms(member: Member) -> str:
    return " ".join(each.what for source in member.alarm_sources for each in source())


async def _made(making: Backups, member: Member, directory: Path, count: int) -> None:
    """Wait until the given number of backups exist, or an alarm is raised."""
    running = asyncio.create_task(making.run())
    try:
        async with asyncio.timeout(20):
            while len(find_backups(directory, "prod")) < count and not _alarms(member):
                await asyncio.sleep(0.02)
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def test_the_first_backup_is_created_immediately_and_passed_to_the_hook(
    member: Member, directory: Path, tmp_path: Path
) -> None:
    told = tmp_path / "told"
    script = "import sys; open(sys.argv[1], 'w').write(sys.argv[2])"
    after = (sys.executable, "-c", script, str(told), "{file}")
    settings = _bbs(directory=str(directory), after=after)
    running = asyncio.create_task(Backups(settings, member, WallClock()).run())
    async with asyncio.timeout(20):
        while not told.exists() or not told.read_text():
            await asyncio.sleep(0.02)
    running.cancel()
    assert [str(each.path) for each in find_backups(directory, "prod")] == [told.read_text()]
    assert not _alarms(member)


async def test_no_backup_is_created_without_a_directory(member: Member) -> None:
    await Backups(_bbs(), member, WallClock()).run()
    assert not _alarms(member)


async def test_a_restart_does_not_trigger_an_early_backup(
    store: Environment, member: Member, directory: Path
) -> None:
    backed_up(store, BIRTH, directory, BEGIN_S)
    making = Backups(_bbs(directory=str(directory), every_h=6), member, WallClock())
    assert making._due_in_s() == 6 * HOUR_S
    late = WallClock(BEGIN_S + 7 * HOUR_S)
    assert Backups(_bbs(directory=str(directory)), member, late)._due_in_s() == 0
    back = WallClock(BEGIN_S - 900 * HOUR_S)  # setting the clock back does not extend the wait
    assert Backups(_bbs(directory=str(directory)), member, back)._due_in_s() == 6 * HOUR_S


async def test_excess_backups_are_pruned(
    store: Environment, member: Member, directory: Path
) -> None:
    for hour in range(4):
        backed_up(store, BIRTH, directory, BEGIN_S + hour * HOUR_S)
    settings = _bbs(directory=str(directory), keep=2)
    making = Backups(settings, member, WallClock(BEGIN_S + 20 * HOUR_S))
    assert making._make_one() == ""
    taken = [each.manifest.taken_at_s for each in find_backups(directory, "prod")]
    assert taken == [BEGIN_S + 3 * HOUR_S, BEGIN_S + 20 * HOUR_S]


async def test_backups_of_a_lost_cluster_with_the_same_name_are_retained(
    store: Environment, member: Member, directory: Path
) -> None:
    lost = backed_up(store, BIRTH, directory, BEGIN_S)
    manifest = replace(file.read_manifest(lost), cluster_id="the lost one")
    lost.write_bytes(file.header(manifest) + lost.read_bytes()[-manifest.size :])
    making = Backups(_bbs(directory=str(directory), keep=1), member, WallClock(BEGIN_S + 1))
    assert making._due_in_s() == 0
    assert making._make_one() == ""
    assert lost.exists()


async def test_a_backup_from_the_future_does_not_displace_the_new_one(
    store: Environment, member: Member, directory: Path
) -> None:
    backed_up(store, BIRTH, directory, BEGIN_S + 900 * HOUR_S)
    assert Backups(_bbs(directory=str(directory), keep=1), member, WallClock())._make_one() == ""
    assert find_backups(directory, "prod")[0].manifest.taken_at_s == BEGIN_S


@pytest.mark.parametrize(
    ("after", "said"),
    [
        (("/nowhere/at/all",), "but the `after` command failed: "),
        ((sys.executable, "-c", "import sys; sys.exit('no route')"), "status 1: no route"),
    ],
)
async def test_a_failed_hook_raises_an_alarm_and_the_backup_is_retained(
    member: Member, directory: Path, after: tuple[str, ...], said: str
) -> None:
    settings = _bbs(directory=str(directory), after=after)
    running = asyncio.create_task(Backups(settings, member, WallClock()).run())
    async with asyncio.timeout(20):
        while not _alarms(member):
            await asyncio.sleep(0.02)
    running.cancel()
    assert said in _alarms(member)
    assert [each.verified for each in find_backups(directory, "prod")] == [True]


async def test_a_stopping_member_does_not_wait_for_a_subprocess(
    member: Member, directory: Path
) -> None:
    settings = _bbs(directory=str(directory), after=("sleep", "600"))
    making = Backups(settings, member, WallClock())
    running = asyncio.create_task(making.run())
    async with asyncio.timeout(20):
        while not any(each.verified for each in find_backups(directory, "prod")):
            await asyncio.sleep(0.02)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    async with asyncio.timeout(20):  # the thread finishes because its subprocess has exited
        await asyncio.get_running_loop().shutdown_default_executor()
    assert not _alarms(member)  # a requested stop is not a failure


async def test_a_backup_path_that_is_not_a_directory_raises_an_alarm(
    member: Member, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("")
    settings = _bbs(directory=str(tmp_path / "file" / "backups"))
    await _made(Backups(settings, member, WallClock()), member, tmp_path, 1)
    assert f"backup to {tmp_path / 'file' / 'backups'} failed" in _alarms(member)


async def test_a_failure_is_a_problem_after_two_intervals_until_a_backup_succeeds(
    member: Member, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(automatic, "_RETRY_S_MAX", 0.01)
    directory.write_text("")
    clock = WallClock()
    making = Backups(_bbs(directory=str(directory), every_h=6), member, clock)
    running = asyncio.create_task(making.run())

    async def await_warnings(*expected: bool) -> None:
        async with asyncio.timeout(20):
            while tuple(each.is_warning for each in member.alarm_sources[0]()) != expected:
                await asyncio.sleep(0.02)

    await await_warnings(True)
    clock.at_s += 6 * HOUR_S
    await await_warnings(False)
    directory.unlink()
    await await_warnings()
    running.cancel()
    assert [each.verified for each in find_backups(directory, "prod")] == [True]


def test_no_backup_is_written_to_a_full_disk(
    store: Environment, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=1 << 20))
    with pytest.raises(BackupRefused, match="not enough disk space"):
        backed_up(store, BIRTH, directory, BEGIN_S)
    assert os.listdir(directory) == []


async def test_a_member_waits_for_its_background_jobs(tmp_path: Path) -> None:
    """The store must not be closed while it is being copied."""
    async with running(tmp_path / "m1") as bbs:
        done: list[str] = []

        def copy() -> None:
            take(bbs.member.environment, tmp_path / "copy", BEGIN_S)
            done.append("copy")

        asking = asyncio.create_task(bbs.member.apart(copy))
        await asyncio.sleep(0)
        asking.cancel()
        await bbs.member.close()
        assert done == ["copy"]


def test_a_partial_copy_from_an_earlier_run_is_deleted(store: Environment) -> None:
    for name in ("backup", "saving", "compact"):
        (store.path / name).mkdir()
        (store.path / name / DATA_FILE).write_bytes(b"half")
    automatic.sweep_copies(store.path)
    assert sorted(os.listdir(store.path)) == [DATA_FILE, "lock.mdb"]


# Encryption.


@pytest.fixture
def keys(tmp_path: Path) -> dict[str, str]:
    """The files of two keys, by name."""
    files = {name: tmp_path / f"{name}.key" for name in ("old", "new")}
    for path in files.values():
        path.write_text(os.urandom(32).hex())
        path.chmod(0o600)
    return {name: str(path) for name, path in files.items()}


@pytest.fixture
def sealed(store: Environment, directory: Path, keys: dict[str, str]) -> Path:
    """A backup from the start of the store's first encryption: only one value is encrypted.

    The test in tests/cluster covers a fully encrypted store.
    """
    unlock(store, keyring_from({"old": keys["old"]}, "old"))
    with store.begin_write() as transaction:
        log = store.table("log")
        transaction.rewrap(log, *next(iter(transaction.scan_stored(log))))
    return backed_up(store, BIRTH, directory, BEGIN_S, {"old": keys["old"]})


def test_an_encrypted_backup_names_its_keys_and_is_read_with_them(
    sealed: Path, keys: dict[str, str]
) -> None:
    assert file.read_manifest(sealed).key_names == ("old",)
    assert problems_of(sealed, keys) == []
    (without,) = problems_of(sealed, {"new": keys["new"]})
    assert without.startswith("the checksums are correct, but the data cannot be decrypted: ")
    assert 'encrypted with the key "old", missing from [bbs.encryption.keys]' in without
    (wrong,) = problems_of(sealed, {"old": keys["new"]})
    assert wrong.startswith('the key "old" does not match the key that the store is encrypted with')
    Path(keys["old"]).chmod(0o644)
    (readable,) = problems_of(sealed, keys)
    assert "other users can access it" in readable


def test_no_key_is_passed_to_a_subprocess(
    sealed: Path, keys: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    told: list[str] = []

    def look(command: Sequence[str], *rest: Any, **options: Any) -> Any:
        told.extend([*command, *os.environ.values()])
        return run_program(command, *rest, **options)

    monkeypatch.setattr(check_store, "run_program", look)
    assert problems_of(sealed, keys) == []
    assert keys["old"] in told
    secret = Path(keys["old"]).read_text()
    assert not any(secret in word for word in told)


def test_an_encrypted_backup_is_restored_under_the_active_key(
    sealed: Path, tmp_path: Path, keys: dict[str, str]
) -> None:
    with pytest.raises(StartError, match=r'cannot be restored: .* with the key "old"') as refusal:
        restore(_settings(tmp_path), sealed, CLOCK, IDS)
    assert "\n" not in refusal.value.message
    assert os.listdir(tmp_path / "new") == [directory_lock.LOCK_FILE]
    settings = _encrypted(_settings(tmp_path), "new", keys)
    restore(settings, sealed, CLOCK, IDS)
    keyring = load_configured_keyring(settings)
    environment, _ = identity.load(tmp_path / "new" / "store", keyring=keyring)
    registry = read_registry(environment)
    environment.close()
    assert set(registry.named()) == {"old", "new"}
    assert registry.walk is not None, "what is not under the new key is encrypted at the start"
    assert check_in_subprocess(tmp_path / "new" / "store", None, keys).problems == []


def test_an_encrypted_survivor_is_recovered(
    sealed: Path, tmp_path: Path, keys: dict[str, str]
) -> None:
    settings = _encrypted(_settings(tmp_path), "old", {"old": keys["old"]})
    restore(settings, sealed, CLOCK, IDS)
    without = _settings(tmp_path, node="m1")
    with pytest.raises(StartError, match='encrypted with the key "old", which is not in'):
        recover(without, CLOCK, IDS)
    assert recover(settings, CLOCK, IDS).identity.epoch == 3


def _encrypted(settings: Settings, active: str, keys: dict[str, str]) -> Settings:
    encryption = EncryptionSettings(active_key=active, keys=keys)
    return replace(settings, bbs=replace(settings.bbs, encryption=encryption))


# Restore and recovery.


@pytest.fixture
def backup(store: Environment, directory: Path) -> Path:
    return backed_up(store, BIRTH, directory, BEGIN_S)


def test_a_backup_can_be_restored_on_a_node_with_any_name(backup: Path, tmp_path: Path) -> None:
    settings = _settings(tmp_path, node="n7")
    reborn = restore(settings, backup, CLOCK, IDS)
    environment, birth = identity.load(tmp_path / "new" / "store", member_id="n7")
    environment.close()
    assert birth == reborn.identity
    assert (birth.cluster_id, birth.epoch) == (BIRTH.cluster_id, 2)
    assert [voter.id for voter in birth.voters] == ["n7"]
    assert birth.store_id != BIRTH.store_id
    names = [directory_lock.LOCK_FILE, "store", "store.used-epoch-2"]
    assert sorted(os.listdir(tmp_path / "new")) == names
    assert check_in_subprocess(tmp_path / "new" / "store").problems == []


def test_restoring_as_a_new_cluster_does_not_reuse_the_old_identity(
    backup: Path, tmp_path: Path
) -> None:
    reborn = restore(_settings(tmp_path), backup, CLOCK, IDS, new_cluster=True)
    assert reborn.identity.cluster_id not in ("", BIRTH.cluster_id)


def test_a_restore_does_not_overwrite_a_store(backup: Path, tmp_path: Path) -> None:
    restore(_settings(tmp_path), backup, CLOCK, IDS)
    before = (tmp_path / "new" / "store" / DATA_FILE).read_bytes()
    with pytest.raises(StartError, match="never overwrites a store"):
        restore(_settings(tmp_path), backup, CLOCK, IDS)
    assert (tmp_path / "new" / "store" / DATA_FILE).read_bytes() == before


def test_restoring_a_backup_twice_starts_two_different_epochs(
    backup: Path, directory: Path, tmp_path: Path
) -> None:
    """This works only because a backup of the first new epoch is in the same directory."""
    settings = _settings(tmp_path, directory=str(directory))
    assert restore(settings, backup, CLOCK, IDS).identity.epoch == 2
    environment, birth = identity.load(tmp_path / "new" / "store")
    backed_up(environment, birth, directory, BEGIN_S + HOUR_S)
    environment.close()
    shutil.rmtree(tmp_path / "new")
    reborn = restore(settings, backup, CLOCK, IDS)
    assert reborn.identity.epoch == 3
    assert reborn.revision > first_revision(3)


def test_an_epoch_that_is_not_later_is_rejected(backup: Path, tmp_path: Path) -> None:
    with pytest.raises(StartError, match="must be greater than the store's epoch"):
        restore(_settings(tmp_path), backup, CLOCK, IDS, epoch=1)
    assert restore(_settings(tmp_path), backup, CLOCK, IDS, epoch=9).identity.epoch == 9


def test_a_backup_of_another_cluster_is_rejected(backup: Path, tmp_path: Path) -> None:
    other = replace(_settings(tmp_path), cluster=ClusterSettings(name="test"))
    with pytest.raises(
        StartError, match='belongs to cluster "prod", but this node belongs to "test"'
    ):
        restore(other, backup, CLOCK, IDS)
    assert not (tmp_path / "new" / "store").exists()


def test_restoring_a_damaged_backup_leaves_no_files(backup: Path, tmp_path: Path) -> None:
    content = bytearray(backup.read_bytes())
    content[-1] ^= 1
    damaged = tmp_path / "damaged"
    damaged.write_bytes(content)
    with pytest.raises(StartError, match="is damaged"):
        restore(_settings(tmp_path), damaged, CLOCK, IDS)
    assert os.listdir(tmp_path / "new") == [directory_lock.LOCK_FILE]


def test_an_interrupted_restore_can_be_repeated(backup: Path, tmp_path: Path) -> None:
    left = tmp_path / "new" / ASIDE_FOLDER
    left.mkdir(parents=True)
    (left / DATA_FILE).write_bytes(b"half")
    assert restore(_settings(tmp_path), backup, CLOCK, IDS).identity.epoch == 2


def test_a_restore_is_rejected_while_the_member_is_running(backup: Path, tmp_path: Path) -> None:
    held = directory_lock.hold(tmp_path / "new")
    try:
        with pytest.raises(StartError, match="is in use by pid"):
            restore(_settings(tmp_path), backup, CLOCK, IDS)
    finally:
        held.release()


def _member(tmp_path: Path, applied: int = len(COMMANDS)) -> Settings:
    with a_store(tmp_path / "new" / "store", applied):
        pass
    return _settings(tmp_path)


def test_a_survivor_becomes_the_only_member_and_its_old_store_is_retained(tmp_path: Path) -> None:
    settings = _member(tmp_path, applied=4)
    old = (tmp_path / "new" / "store" / DATA_FILE).read_bytes()
    reborn = recover(settings, CLOCK, IDS)
    assert reborn.entries_applied == len(COMMANDS) - 4
    assert (reborn.identity.epoch, len(reborn.identity.voters)) == (2, 1)
    assert (tmp_path / "new" / "store.before-epoch-2" / DATA_FILE).read_bytes() == old
    environment, birth = identity.load(tmp_path / "new" / "store", member_id="m1")
    environment.close()
    assert birth == reborn.identity


def test_a_recovery_that_crashed_between_its_renames_can_be_repeated(tmp_path: Path) -> None:
    settings = _member(tmp_path)
    (tmp_path / "new" / "store").rename(tmp_path / "new" / "store.before-epoch-2")
    assert recover(settings, CLOCK, IDS).identity.epoch == 2
    assert (tmp_path / "new" / "store.before-epoch-2").exists()


def test_a_cluster_can_recover_from_quorum_loss_more_than_once(tmp_path: Path) -> None:
    settings = _member(tmp_path)
    assert [recover(settings, CLOCK, IDS).identity.epoch for _ in range(3)] == [2, 3, 4]


def test_recovery_leaves_a_damaged_store_unchanged(tmp_path: Path) -> None:
    settings = _member(tmp_path)
    environment, _ = identity.load(tmp_path / "new" / "store")
    numbers = environment.table("task_number")
    with environment.begin_write() as transaction:
        transaction.delete(numbers, b"waits")
    environment.close()
    with pytest.raises(StartError, match="task_number does not match the table task"):
        recover(settings, CLOCK, IDS)
    assert sorted(os.listdir(tmp_path / "new")) == [directory_lock.LOCK_FILE, "store"]


def test_recovery_fails_without_a_store(tmp_path: Path) -> None:
    with pytest.raises(StartError, match="no store found"):
        recover(_settings(tmp_path), CLOCK, IDS)


def test_another_members_store_is_not_recovered(tmp_path: Path) -> None:
    _member(tmp_path)
    with pytest.raises(StartError, match="belongs to the member 'm1', not to 'm9'"):
        recover(_settings(tmp_path, node="m9"), CLOCK, IDS)


def test_the_verification_subprocess_prints_one_line_of_json(tmp_path: Path) -> None:
    import subprocess

    with a_store(tmp_path / "store"):
        pass
    command = [sys.executable, "-m", "diegod.raftbbs.backup.check_store", str(tmp_path / "store")]
    done = subprocess.run(command, capture_output=True, check=True)
    assert json.loads(done.stdout)["problems"] == []
    nothing = [*command[:-1], str(tmp_path / "nothing")]
    done = subprocess.run(nothing, capture_output=True, check=False)
    assert done.returncode == 1
    assert "no store found" in json.loads(done.stdout)["problems"][0]
