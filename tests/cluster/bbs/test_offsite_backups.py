"""Off-site backups with real members and restic: retention, new keys, damage and a rebuild."""

import os
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest

from diegod.models.backups.destinations import cluster_repository
from diegod.models.backups.recovery_file import decode_recovery
from tests.backups.restic_files import add_exclusive_lock
from tests.cluster.joined import Site
from tests.cluster.machines import machines
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.packages.test_rebuild import SCHEDULE

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.cluster,
    pytest.mark.skipif(not shutil.which("restic"), reason="needs restic"),
]


@pytest.fixture
def site(tmp_path):
    with machines(2) as created:
        site = Site(new_terminal(tmp_path / "home"), created)
        try:
            yield site
        finally:
            site.lose(1)
            site.lose(2)


def init(site, number, *words):
    host = site.machines[number - 1].address
    return site.run(number, "init", *words, "--role", "bbs", "--host", host, *site.options(number))


def start(site, number):
    site.start(number)
    until("the member leads", lambda: site.run(number, "secret", "ls").status == 0, 60)


def backup(site, *words):
    (number,) = site.started
    return site.run(number, "backup", *map(str, words))


def activate_new_key(site):
    key, config = site.config(1).with_name("second.key"), site.config(1)
    key.touch(0o600)
    key.write_text(os.urandom(32).hex())
    text = config.read_text().replace('active_key = "first"', 'active_key = "second"')
    config.write_text(f'{text}second = {{ file = "{key}" }}\n')
    site.lose(1)
    start(site, 1)


@pytest.mark.timeout(300)
def test_a_member_removes_its_own_lock_and_reports_that_of_another_machine(site, tmp_path):
    cluster, file = tmp_path / "repository/cluster", tmp_path / "recovery"
    cluster.parent.mkdir()
    init(site, 1, "prod").succeeded()
    start(site, 1)
    backup(site, "setup", cluster.parent, "--recovery-file", file).succeeded()
    password = cluster_repository(decode_recovery(file.read_text()).destination).password
    site.lose(1)
    add_exclusive_lock(cluster, password, datetime.now(UTC))
    [foreign] = cluster.glob("locks/*")
    add_exclusive_lock(cluster, password, datetime.now(UTC), socket.gethostname())
    start(site, 1)
    until("its own lock is gone", lambda: [*cluster.glob("locks/*")] == [foreign], 60)

    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(backup, site, "now")
        try:
            until("the alarm", lambda: "on lost-machine" in backup(site, "status").out, 90)
        finally:
            foreign.unlink()
    done = waiting.result().succeeded()
    assert "the lock expires at" in done.out + done.err
    assert "lost-machine" not in backup(site, "status").out


@pytest.mark.timeout(600)
def test_a_cluster_is_rebuilt_from_its_backup_after_a_key_change(site, tmp_path):
    repository, old, new = tmp_path / "repository", tmp_path / "old", tmp_path / "new"
    snapshots = repository / "cluster/snapshots"
    repository.mkdir()
    init(site, 1, "prod").succeeded()
    start(site, 1)
    site.run(1, "config", "set", "backup.keep", "1").succeeded()
    site.run(1, "config", "set", "backup.keep_weekly", "0").succeeded()
    backup(site, "setup", repository, "--recovery-file", old).succeeded()

    activate_new_key(site)
    assert 'lacks the encryption key "second"' in site.run(1, "status").out
    backup(site, "now").succeeded()
    assert len(os.listdir(snapshots)) == 2  # the saved file can restore only the older one
    backup(site, "recovery-file", new).succeeded()
    assert "recovery file" not in site.run(1, "status").out
    backup(site, "now").succeeded()
    (original,) = snapshots.iterdir()

    site.lose(1)
    outdated = init(site, 2, "--restore", str(old))
    assert (outdated.status, 'needs the key "second"' in outdated.err) == (1, True)
    obstacle = site.config(2).with_name(".diegod.toml.new")  # fails the last step
    obstacle.mkdir()
    assert "diegod.toml" in init(site, 2, "--restore", str(new)).err
    obstacle.rmdir()
    init(site, 2, "--restore", str(new)).succeeded()
    assert init(site, 2, "--restore", str(new)).status == 2
    start(site, 2)
    backup(site, "now").succeeded()
    assert original.exists()

    for pack in repository.glob("cluster/data/*/*"):
        pack.write_bytes(bytes(pack.stat().st_size))
    assert backup(site, "verify").status == 1
    assert "diegod backup verify failed" in site.run(2, "status").out


@pytest.mark.timeout(300)
def test_only_a_drill_starts_beside_the_living_cluster(site, tmp_path):
    def files():
        return {each: each.stat().st_mtime for each in repository.rglob("*") if each.is_file()}

    repository, file, spec = tmp_path / "repository", tmp_path / "recovery", tmp_path / "job.yaml"
    repository.mkdir()
    spec.write_text(SCHEDULE)
    init(site, 1, "prod").succeeded()
    start(site, 1)
    site.run(1, "apply", str(spec)).succeeded()
    site.run(1, "config", "set", "alerts.to", "json://127.0.0.1:9").succeeded()
    backup(site, "setup", repository, "--recovery-file", file).succeeded()
    before = files()

    refused = init(site, 2, "--restore", str(file))
    assert (refused.status, "with the leader m1" in refused.err) == (1, True), refused.err
    assert not site.config(2).exists()
    init(site, 2, "--restore", str(file), "--drill").succeeded()
    start(site, 2)
    assert "is a drill" in site.run(2, "status").out
    assert "alerts.to" not in site.run(2, "config", "get").succeeded().out
    shown = site.run(2, "task", "schedule", "show", "yearly", "-o", "json").succeeded()
    assert '"paused":true' in shown.out.replace(" ", "")
    for words in (("setup", str(repository)), ("rm", "0000", "-y")):
        assert "a drill cannot" in site.run(2, "backup", *words).err
    for verb in ("now", "verify"):
        site.run(2, "backup", verb).succeeded()
    assert files() == before


@pytest.mark.timeout(300)
def test_neither_a_lone_survivor_nor_another_cluster_prevents_a_rebuild(site, tmp_path):
    def rebuild():
        shutil.rmtree(site.config(2).parent.parent)
        init(site, 2, "--restore", str(snapshot), "--key-file", str(key)).succeeded()

    snapshot, key = tmp_path / "prod.backup", tmp_path / "first.key"
    init(site, 1, "prod").succeeded()
    start(site, 1)
    shutil.copy(site.config(1).parent / "keys/first.key", key)
    token = site.run(1, "token", "create", "--role", "bbs").succeeded().out
    join = ("join", f"{site.machines[0].address}:8889", "--token-file", "-", *site.options(2))
    site.run(2, *join, given=token.encode()).succeeded()
    site.start(2)
    until("m2 votes", lambda: "follower" in site.run(1, "bbs", "status").out, 90)
    site.run(1, "bbs", "snapshot", "save", str(snapshot)).succeeded()
    site.lose(2)
    until("m1 is alone", lambda: "none, term" in site.run(1, "bbs", "status").out, 60)
    rebuild()

    site.lose(1)
    shutil.rmtree(site.config(1).parent.parent)
    init(site, 1, "other").succeeded()
    start(site, 1)
    rebuild()
