"""A command run under the guard leaks no resources, however it exits."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.waiting import until
from tests.repo import tree

pytestmark = pytest.mark.cluster

#: The guard removes host resources, so each test runs it in separate namespaces.
_ISOLATED = """
mount -t sysfs none /sys; mount -t tmpfs none /sys/fs/cgroup; mount -t tmpfs none /run
mount --bind "$0" /mnt; mount -t tmpfs none /tmp; cd /mnt
"""
_CREATE = """
ip link add dg01234567 type bridge; nft add table ip diegod_01234567; ip netns add diegod-new
mkdir -p /sys/fs/cgroup/diegod/01234567/web /run/diegod-new $TMPDIR/guarded-disk
mount -t tmpfs none $TMPDIR/guarded-disk; mkdir /tmp/diegod-notes; ip link add other type bridge
setsid sleep 600 &
"""
_LIST = """
ls /sys/class/net /run/netns /sys/fs/cgroup /tmp; echo /run/diegod-*; nft list tables
grep -h diegod- /proc/self/mounts; cat /proc/[0-9]*/comm
"""
_SLOW_TEARDOWN = """
import pathlib, time, pytest

@pytest.fixture(scope="session")
def cluster():
    yield
    time.sleep(11)  # longer than xdist waits for a worker
    pathlib.Path(__file__).with_name("removed").touch()

def test_waits(cluster):
    pathlib.Path(__file__).with_name("started").touch()
    time.sleep(600)
"""


def on_own_machine(script):
    namespaces = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    done = subprocess.run(
        [*namespaces, "sh", "-c", _ISOLATED + script, tree.ROOT],
        env={**os.environ, "GUARD": f"{os.path.realpath(sys.executable)} -m tools.guard"}
        | {"CREATE": _CREATE, "DIEGOD_TEST_RUN": ""},
        capture_output=True,
        text=True,
        timeout=100,
    )
    return done.stdout, done.stderr


def interrupted(name, before=""):
    return on_own_machine(f"""
        {before}
        $GUARD sh -c "$CREATE touch /run/ready; exec sleep 600" & guard=$!
        until [ -e /run/ready ]; do sleep 0.05; done
        kill -{name} $guard; wait $guard; echo status $?
        {_LIST}
    """)


@pytest.mark.root
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_removes_all_new_resources_with_diegod_names(number):
    output, errors = interrupted(int(number), before="ip link add dgffffffff type bridge")
    assert f"status {128 + number}" in output, errors
    assert {"other", "dgffffffff"} <= set(output.split())
    assert [each for each in output.split() if each.startswith("diegod")] == ["diegod-notes"]
    for name in ("01234567", "diegod-new", "guarded-disk", "sleep"):
        assert name not in output


@pytest.mark.root
def test_objects_that_another_run_may_use_are_only_reported():
    output, errors = interrupted("TERM", before="DIEGOD_TEST_RUN=7 tail -f /dev/null &")
    assert {"dg01234567", "tail"} <= set(output.split())
    assert "link dg01234567" in errors
    assert "sleep" not in output
    assert "guarded-disk" not in output


@pytest.mark.root
def test_a_second_signal_kills_a_command_that_does_not_exit():
    output, errors = on_own_machine(f"""
        $GUARD sh -c "trap '' INT; touch /run/ready; sleep 600" & guard=$!
        until [ -e /run/ready ]; do sleep 0.05; done
        kill $guard; sleep 3; kill $guard && echo was waiting; wait $guard; echo status $?
        {_LIST}
    """)
    assert "was waiting\nstatus 143" in output, errors
    assert "sleep" not in output


@pytest.mark.root
def test_the_exit_status_is_that_of_the_command_and_a_failure_is_cleaned_up():
    output, errors = on_own_machine(f"""
        $GUARD sh -c "$CREATE exit 3"; echo status $?
        $GUARD no-such-program; echo status $?
        {_LIST}
    """)
    assert "status 3\nstatus 127" in output, errors
    assert "01234567" not in output
    assert "Traceback" not in errors


def test_ctrl_c_lets_the_workers_of_pytest_finish_their_teardown(tmp_path: Path):
    (tmp_path / "test_one.py").write_text(_SLOW_TEARDOWN)
    environment = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    options = ["-p", "tests.run_plugin", "-n", "1", "--max-worker-restart=0", "."]
    run = subprocess.Popen(
        [sys.executable, "-m", "pytest", *options],
        cwd=tmp_path,
        env=environment | {"PYTHONPATH": str(tree.ROOT)},
        start_new_session=True,
    )
    try:
        until("the test has started", (tmp_path / "started").exists, 60)
        os.killpg(run.pid, signal.SIGINT)
        assert run.wait(60) == pytest.ExitCode.INTERRUPTED
        assert (tmp_path / "removed").exists()
    finally:
        if run.poll() is None:
            os.killpg(run.pid, signal.SIGKILL)
            run.wait()
