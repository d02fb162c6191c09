"""Limits, kept processes and the pause of a backup, in a cluster on cgroup v2."""

import pytest

from tests import limit_checks
from tests.cluster.dev import dev_cluster
from tests.cluster.leftovers import container_pids
from tests.cluster.terminal import new_terminal
from tools.testing.uml import has_only_cgroup_v2

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(not has_only_cgroup_v2(), reason="needs cgroup v2: make test SUITE=cgroup2"),
]

CELL_MB = 320
#: At every moment, the first file has the number of the second, or the next one.
COUNTER = "n=0; while n=$((n + 1)); do for f in a z; do echo $n >>/data/$f; done; usleep 2000; done"


@pytest.fixture(scope="module", params=["runc", "crun"])
def dev(request, tmp_path_factory):
    """A cell with a service whose processes no test may end."""
    terminal = new_terminal(tmp_path_factory.mktemp("v2") / "home").with_environ(
        DIEGOD_BACKENDS__RUNC__RUNTIME=request.param, DIEGOD_CELL__MEMORY_MB=str(CELL_MB)
    )
    with dev_cluster(terminal, "runc", "--cells", "1") as dev:
        dev.run("lrp", "run", "kept", "-m", "16", "--", "sleep", "9999").succeeded()
        yield dev


def test_a_process_over_its_memory_limit_is_killed_and_reported(dev):
    limit_checks.check_memory_limit(dev.run)


def test_a_container_cannot_exceed_its_process_limit(dev):
    limit_checks.check_process_limit(dev.run, "forks")


def test_only_the_container_that_exceeds_the_memory_of_the_cell_is_killed(dev):
    before = container_pids(dev), dev.parts()["cell-1"]["pid"]
    limit_checks.check_cell_limit(dev.run, CELL_MB)
    assert (container_pids(dev), dev.parts()["cell-1"]["pid"]) == before


def test_a_granted_device_allows_only_its_permissions(dev):
    limit_checks.check_device_permissions(dev.run, "cell-1")


def test_a_container_keeps_its_process_and_its_limit_when_the_agent_is_killed(dev):
    before = container_pids(dev)
    for verb in ("kill", "start"):
        dev.run("dev", verb, "cell-1").succeeded()
    dev.run("task", "run", "-m", "16", "--", "true").succeeded()
    limit = dev.run("exec", "kept", "--", "cat", "/sys/fs/cgroup/memory.max").succeeded().out
    assert (container_pids(dev), int(limit)) == (before, 16 << 20)


def test_a_backup_freezes_the_writer_and_thaws_it(dev, tmp_path):
    def counts():
        done = dev.run("task", "run", "-m", "16", "-v", "data:/d", "--", "wc", "-l", "/d/a", "/d/z")
        return [int(line.split()[0]) for line in done.succeeded().out.splitlines()[:2]]

    dev.run("volume", "create", "data", "--size", "10").succeeded()
    writer = ("lrp", "run", "writer", "-m", "16", "-v", "data:/data", "--init")
    dev.run(*writer, "--", "sh", "-c", COUNTER).succeeded()
    setup = ("backup", "setup", str(tmp_path), "--recovery-file", "recovery")
    dev.run(*setup, timeout_s=300).succeeded()
    [folder] = dev.run("volume", "show", "data", "-o", "json").record["volume"]["folders"]
    backup = folder["backup"]
    assert (backup["problem"], backup["inconsistency"], backup["pause_ms"] > 0) == ("", "", True)
    assert counts() < counts()

    dev.run("lrp", "rm", "writer").succeeded()
    dev.run("task", "run", "-m", "16", "-v", "data:/d", "--", "rm", "/d/a", "/d/z").succeeded()
    dev.run("volume", "restore", "data", timeout_s=300).succeeded()
    first, second = counts()
    assert first - second in (0, 1)
    assert second > 0
