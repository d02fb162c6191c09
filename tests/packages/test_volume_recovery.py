"""Volumes are restored from their backups after their machine is lost."""

import json
import subprocess
from datetime import UTC, datetime
from functools import partial

from tests.cluster.waiting import until
from tests.packages.machines.host import SystemdHost
from tests.packages.pages import follow
from tests.packages.services import postgres

PAGE = "docs/howto/volume-backups.md"
SET_UP = (
    "install -d -o diegod /mnt/shared/backups;"
    "diegod backup setup /mnt/shared/backups --recovery-file /mnt/shared/recovery"
)
TRANSACTIONS = "select count(*) from pgbench_history"
#: Each transaction of pgbench adds the same amount to these columns.
BALANCES = {
    "accounts": "abalance",
    "tellers": "tbalance",
    "branches": "bbalance",
    "history": "delta",
}
#: This service leaves a marker if it ever starts on an empty volume.
SERVICE = "sh -c '[ -e /d/rows ] || echo empty >/d/rows; trap exit TERM; sleep 9999 & wait'"


def join_cell(site, name: str, number: int) -> SystemdHost:
    m1, host = site.hosts["m1"], site.boot(name, number)
    token = m1.run("diegod token create --role cell").stdout
    host.run(f"diegod join {m1.address}:8889 --token-file -", input=token)
    return host


def output(host: SystemdHost, line: str, status: int | None = 0) -> str:
    done = host.run(f"exec 2>&1; {line}", check=False)
    assert status in (None, done.returncode), done.stdout
    return done.stdout


def directories(host: SystemdHost, name: str) -> list[dict]:
    return json.loads(host.run(f"diegod volume show {name} -o json").stdout)["volume"]["folders"]


def power_off(host: SystemdHost, client: SystemdHost) -> None:
    host.power_off()
    until("the cell is missing", lambda: "(missing)" in output(client, "diegod volume ls"), 90)


def rows(host: SystemdHost, instance: str) -> str:
    return host.run(f"diegod exec {instance} -- cat /d/rows", check=False).stdout.strip()


def test_a_volume_is_recovered_from_its_own_scheduled_backup(site):
    [m1] = site.cluster(1)
    m2 = join_cell(site, "m2", 2)
    for host in (m1, m2):
        setting = '\n[cell.volumes.host]\nnfs = { path = "/mnt/shared" }\n'
        host.run("cat >>/etc/diegod/diegod.toml; systemctl restart diegod-cell", input=setting)
    m1.run("diegod secret set own RESTIC_PASSWORD=-", input="password")
    m1.run(
        "diegod volume create data --size 9 --cell m2;"
        f"diegod lrp run db -n 2 --mount source=data,target=/d,per-instance -- {SERVICE};"
        "diegod exec db/1 -- sh -c 'echo one >/d/rows';"
        "diegod volume backup data --index 1 --repository own --folder nfs --cron '0 0 29 2 *';"
        "diegod task dispatch backup-data-1 --wait"
    )
    assert "is not lost" in output(m1, "diegod volume recover data", 4)
    power_off(m2, m1)
    assert "volume data/1 is on m2" in output(m1, "diegod machine rm m2 -y")
    assert "recover data --index 0 --empty" in output(m1, "diegod volume recover data", 4)

    index = site.shared / "domain-default/restic/index"
    hidden = index.rename(site.shared / "hidden")
    assert "To try again" in output(m1, "diegod volume recover data --index 1", 1)
    for command in ("status", "volume ls", "explain db/1"):
        assert "awaits a refill" in output(m1, f"diegod {command}", None)
    hidden.rename(index)

    client = m1.start(
        "echo $$ >pid; exec diegod volume recover data --index 1", stderr=subprocess.PIPE
    )
    assert any("restoring on m1" in line for line in client.stderr)
    m1.run("kill -KILL $(cat pid)", check=False)
    m1.run("diegod volume recover data --index 0 --empty")
    assert [rows(m1, "db/0"), rows(m1, "db/1")] == ["empty", "one"]
    m1.run("diegod task dispatch backup-data-1 --wait")


def test_postgres_under_load_is_recovered_as_the_manual_describes(site):
    [m1] = site.cluster(1)
    m2 = join_cell(site, "m2", 2)
    m1.run(f"{SET_UP}; diegod config set backup.every_h 0.01")
    postgres.import_image(site, m1)
    postgres.start(
        m1,
        cell="m2",
        flags="--check tcp:5432",
    )
    m1.run("diegod exec db/0 -- pgbench -i -q -s 2")
    for setting in ("max_wal_size", "min_wal_size"):  # frequent checkpoints break a plain file walk
        postgres.sql(m1, f"alter system set {setting} = '32MB'")
    postgres.sql(m1, "select pg_reload_conf()")
    load = m1.start("diegod exec db/0 -- pgbench -n -c 4 -R 200 -T 1200 >/dev/null 2>&1")
    committed = until("the load runs", lambda: int(postgres.sql(m1, TRANSACTIONS)), 60)
    now = datetime.now(UTC)

    def scheduled_backup() -> dict | None:
        backup = directories(m1, "data")[0].get("backup") or {}
        taken_at = backup.get("taken_at")
        return backup if taken_at and datetime.fromisoformat(taken_at) > now else None

    backup = until("a scheduled backup under load", scheduled_backup, 300)
    print(f"the backup paused PostgreSQL for {backup['pause_ms']} ms")
    assert backup["pause_ms"] > 0, backup
    assert load.poll() is None, "the pause has closed connections or restarted the instance"

    power_off(m2, m1)
    assert "diegod volume recover data" in output(m1, "diegod status", None)
    snapshots = set((site.shared / "backups/domain-default/snapshots").iterdir())
    follow(site, PAGE, "## Restore a volume after losing its cell")
    postgres.wait(m1)
    assert int(postgres.sql(m1, TRANSACTIONS)) >= committed
    sums = {postgres.sql(m1, f"select sum({c}) from pgbench_{t}") for t, c in BALANCES.items()}
    assert len(sums) == 1
    m1.run("diegod exec db/0 -- pg_amcheck --install-missing --heapallindexed postgres")
    assert all(each.exists() for each in snapshots)

    m2 = site.boot("m2", 2)
    m1.run("diegod task run --rm --on m2 -- sleep 6")  # longer than its cleanup interval
    assert [each["cell_id"] for each in directories(m1, "data")] == ["m1"]
    m2.run("ls /var/lib/diegod/volumes/*/data/PG_VERSION")


def test_all_volumes_are_refilled_after_a_total_loss(site):
    [m1] = site.cluster(1)
    m1.run(
        f"{SET_UP}; diegod volume create data --size 9;"
        f"diegod lrp run db -n 2 --mount source=data,target=/d,per-instance -- {SERVICE};"
        "diegod volume create carts --size 9 -d shop;"
        f"diegod lrp run shop -d shop -v carts:/d -- {SERVICE};"
        'for each in db/0 db/1 shop/0; do diegod exec $each -- sh -c "echo $each >/d/rows"; done;'
        "diegod backup now; diegod backup verify"
    )
    m1.run("diegod exec shop/0 -- rm /d/rows; diegod lrp stop shop")
    assert "no backup 0000" in output(m1, "diegod volume restore carts --snapshot 00000000", 1)
    m1.run("diegod volume restore carts; diegod lrp start shop")
    assert rows(m1, "shop/0") == "shop/0"
    assert "(current)" in output(m1, "diegod volume backups data --index 1")

    site.wipe("m1")
    for snapshot in (site.shared / "backups/domain-shop/snapshots").iterdir():
        snapshot.unlink()
    m1 = site.boot("m1", 11)
    m1.run(f"diegod init --restore /mnt/shared/recovery --host {m1.address}")
    for instance in ("db/0", "db/1"):
        assert until(f"{instance} runs", partial(rows, m1, instance), 180) == instance
    fix = "diegod volume recover carts --empty"
    for command in ("status", "explain shop/0"):
        until(
            f"{command} has the fix", lambda c=command: fix in output(m1, f"diegod {c}", None), 90
        )
    m1.run(fix)
    assert rows(m1, "shop/0") == "empty"
    m1.run("diegod backup now")
