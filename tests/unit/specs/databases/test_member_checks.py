"""A member's check waits while nothing changes, and exits as soon as its marker does."""

import subprocess
from pathlib import Path

import pytest

from diegod.database_tools import layout
from diegod.database_tools.members import markers
from diegod.specs.databases.members import waiting_check
from tests.cluster.waiting import until


@pytest.fixture
def marker(tmp_path, monkeypatch):
    for module in (layout, markers):
        monkeypatch.setattr(module, "check_pipe", lambda file: f"{file}.pipe")
    return str(tmp_path / "marker")


def start(marker):
    script = waiting_check(marker, "echo it is missing")
    return subprocess.Popen(["bash", "-c", script], stdout=subprocess.PIPE, text=True)


def result(check):
    return check.communicate(timeout=20)[0], check.returncode


def test_the_first_results_after_a_change_do_not_wait(marker):
    assert [result(start(marker)) for _ in "12"] == [("it is missing\n", 1)] * 2
    markers.set_marker(marker, exists=True)
    assert result(start(marker)) == ("", 0)
    assert Path(f"{marker}.pipe.last").read_text() == "yes 0\n"


def test_a_change_wakes_each_waiting_check(marker):
    markers.set_marker(marker, exists=True)
    assert result(start(marker)) == ("", 0)
    Path(f"{marker}.pipe.last").write_text("yes 60\n")
    with start(marker) as first, start(marker) as second:
        for each in (first, second):
            until("it has opened the pipe", Path(f"/proc/{each.pid}/fd/3").exists)
        assert (first.poll(), second.poll()) == (None, None)
        markers.set_marker(marker, exists=False)
        assert [result(first), result(second)] == [("it is missing\n", 1)] * 2
