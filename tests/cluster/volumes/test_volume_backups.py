"""A volume's cell is lost, the volume is created again, and its data comes back from a backup."""

import asyncio
import shutil
from pathlib import Path

import pytest

from tests.backups.restic_files import create_repository
from tests.cluster.dashboard import WAIT_S, opened_dashboard, visit
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root]

REPOSITORY = ("--repository", "offsite", "--folder", "shared")
DATABASE = "echo 1 >/d/fresh; trap 'exit 0' TERM; while :; do sleep 0.1; done"


def backups(dev: Dev) -> list[dict[str, object]]:
    return dev.run("volume", "backups", "data", *REPOSITORY, "-o", "json").succeeded().records


def run_schedule(dev: Dev) -> None:
    dev.run("task", "dispatch", "backup-data", "--wait").succeeded()


async def back_up_from_the_page(dev: Dev) -> None:
    async with opened_dashboard(dev.terminal, dev.terminal.home) as tab:
        await visit(tab, "volume/data", "last backup task", "0 0 29 2 *", "succeeded")
        await tab.click("Back up now")
        await tab.shows("dialog", "has succeeded", "Done.", within_s=WAIT_S)
        await tab.click("Close")
        await tab.shows('[aria-label="Recent backups"]', "backup-data-dispatched-")
        assert await tab.violations() == []


def rows(dev: Dev) -> str:
    return dev.run("task", "run", "--rm", "-v", "data:/d", "--", "cat", "/d/rows").out


@pytest.mark.timeout(300)
def test_the_data_of_a_lost_cell_is_restored(terminal: Terminal) -> None:
    with dev_cluster(terminal, "runc") as dev:
        repository = dev.directory / "parts/shared/domain-default/restic"
        create_repository(repository, "pw")
        dev.run("secret", "set", "offsite", "RESTIC_PASSWORD=-", given=b"pw").succeeded()
        dev.run("volume", "create", "data", "--size", "10", "--cell", "cell-2").succeeded()
        dev.run("lrp", "run", "db", "-v", "data:/d", "--", "sh", "-c", DATABASE).succeeded()
        dev.run("exec", "db/0", "--", "sh", "-c", "echo precious >/d/rows").succeeded()
        dev.run("volume", "backup", "data", *REPOSITORY).succeeded()
        schedule = ("--keep", "daily=7,weekly=5", "--cron", "0 0 29 2 *")
        dev.run("volume", "backup", "data", *REPOSITORY, *schedule).succeeded()
        [precious] = backups(dev)
        assert (precious["current"], precious["files"]) == (True, 2)

        dev.run("dev", "kill", "cell-2", "--machine").succeeded()
        until("the loss", lambda: "(missing)" in dev.run("volume", "ls").out)
        dev.run("cell", "rm", "cell-2", "-y").succeeded()
        removed = dev.run("volume", "rm", "data", "--accept-loss", "-y").succeeded()
        assert "schedule backup-data is paused" in removed.err
        dev.run("volume", "create", "data", "--size", "10").succeeded()
        dev.run("wait", "db").succeeded()
        dev.run("lrp", "stop", "db").succeeded()
        restored = dev.run("volume", "restore", "data", *REPOSITORY).succeeded()
        assert "diegod task schedule resume backup-data" in restored.err
        assert rows(dev) == "precious\n"

        # A schedule that runs before the restore: it prunes only what it has written itself.
        dev.run("task", "run", "--rm", "-v", "data:/d", "--", "rm", "/d/rows").succeeded()
        run_schedule(dev)
        asyncio.run(back_up_from_the_page(dev))
        assert [each["current"] for each in backups(dev)][:2] == [False, True]
        rejected = dev.run("volume", "restore", "data", *REPOSITORY)
        assert (rejected.status, rows(dev)) == (4, "")
        assert f"{precious['generation']} (earlier)" in rejected.err
        chosen = ("--snapshot", str(precious["short_id"]))
        dev.run("volume", "restore", "data", *REPOSITORY, *chosen).succeeded()
        assert rows(dev) == "precious\n"

        dev.run("task", "schedule", "resume", "backup-data").succeeded()
        for password, statuses in (b"wrong", [0, 1]), (b"pw", [0]):
            dev.run("secret", "set", "offsite", "RESTIC_PASSWORD=-", given=password).succeeded()
            for status in statuses:
                dev.run("task", "dispatch", "backup-data", "--wait")
                assert dev.run("status", "--check").status == status

        dev.run("volume", "create", "data-1", "--size", "10").succeeded()
        assert "--from data" in dev.run("volume", "restore", "data-1", *REPOSITORY, *chosen).err
        assert dev.run("volume", "backup", "data", *REPOSITORY, "--only=../etc").status == 2
        assert dev.run("volume", "backup", "data", *REPOSITORY, "--index", "1").status == 2
        dev.run("volume", "backup", "data-1", *REPOSITORY, *schedule).succeeded()
        taken = dev.run("volume", "backup", "data", "--index", "1", *REPOSITORY, *schedule)
        assert (taken.status, "already backs up volume data-1" in taken.err) == (4, True)


@pytest.mark.timeout(300)
def test_one_lost_directory_of_a_per_instance_volume_is_restored(terminal: Terminal) -> None:
    with dev_cluster(terminal, "runc") as dev:
        create_repository(dev.directory / "parts/shared/domain-default/restic", "pw")
        dev.run("secret", "set", "offsite", "RESTIC_PASSWORD=-", given=b"pw").succeeded()
        dev.run("volume", "create", "data", "--size", "10", "--cell", "cell-1").succeeded()
        mount = ("--mount", "source=data,target=/d,per-instance")
        dev.run("lrp", "run", "db", "-n", "2", *mount, "--", "sh", "-c", DATABASE).succeeded()
        dev.run("exec", "db/0", "--", "sh", "-c", "echo zero >/d/rows").succeeded()
        backup = ("volume", "backup", "data", *REPOSITORY)
        dev.run(*backup, "--index", "1", "--before", "echo one >/d/rows").succeeded()
        for index in "01":
            dev.run(*backup, "--index", index, "--cron", "0 0 29 2 *").succeeded()
        dev.run("volume", "move", "data", "cell-2", "--index", "1", "-y").succeeded()

        dev.run("dev", "kill", "cell-2", "--machine").succeeded()
        until("the loss", lambda: "(missing)" in dev.run("volume", "ls").out)
        assert "--accept-loss --index 1" in dev.run("volume", "rm", "data").err
        dev.run("lrp", "stop", "db").succeeded()
        dev.run("volume", "rm", "data", "--accept-loss", "--index", "1", "-y").succeeded()
        schedules = dev.run("task", "schedule", "ls", "-o", "json").records
        assert [each["name"] for each in schedules if each["paused"]] == ["backup-data-1"]
        dev.run("volume", "restore", "data", "--index", "1", *REPOSITORY).succeeded()
        dev.run("lrp", "start", "db").succeeded()
        found = [dev.run("exec", f"db/{index}", "--", "cat", "/d/rows").out for index in "01"]
        assert found == ["zero\n", "one\n"]


@pytest.mark.timeout(400)
def test_damaged_and_missing_backups_are_reported_until_replaced(
    terminal: Terminal, tmp_path: Path
) -> None:
    def backup(*words):
        return dev.run("backup", *words, timeout_s=120)

    def problems():
        return [each["kind"] for each in dev.run("status", "-o", "json").records[0]["problems"]]

    with dev_cluster(terminal, "runc", "--cells", "1") as dev:
        (vault := tmp_path / "vault").mkdir()
        dev.run("volume", "create", "data", "--size", "10").succeeded()
        fill = "head -c 2m /dev/urandom >/d/table; echo precious >/d/rows"
        dev.run("task", "run", "--rm", "-v", "data:/d", "--", "sh", "-c", fill).succeeded()
        backup("setup", str(vault), "--recovery-file", "recovery").succeeded()
        assert "never" not in dev.run("volume", "show", "data").out  # a trial restore has run

        for name in ("domain-default", "cluster"):
            max(vault.glob(f"{name}/data/*/*"), key=lambda each: each.stat().st_size).unlink()
        assert backup("verify").status == 1
        assert problems() == ["backup_damaged"] * 2
        assert "cannot be restored" in backup("status").out
        backup("now")
        assert problems() == []
        assert "domain-default had damaged backups" in dev.run("status").out
        dev.run("volume", "restore", "data", timeout_s=120).succeeded()
        assert rows(dev) == "precious\n"

        shutil.rmtree(vault / "domain-default")
        assert "no longer exists" in backup("now").err
        assert (problems(), (vault / "domain-default").exists()) == (["backup_damaged"], False)
        backup("setup", str(vault), "--recovery-file", "recovery-2")
        assert problems() == []
