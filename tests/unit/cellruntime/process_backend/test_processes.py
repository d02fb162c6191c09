"""Session membership in a fake process table, and reading the real process table."""

import os
import subprocess
import sys

import pytest

from diegod.cellruntime.process_backend import processes
from diegod.cellruntime.process_backend.processes import (
    HostProcess,
    boot_id,
    find,
    members,
    process_table,
    start_time,
)


def table(*rows: tuple[int, int, int] | tuple[int, int, int, bool]) -> dict[int, HostProcess]:
    return {
        row[0]: HostProcess(row[0], row[1], row[2], started="1", zombie=len(row) > 3)
        for row in rows
    }


def test_session_members_include_descendants_in_other_sessions() -> None:
    seen = table(
        (1, 0, 1),
        (10, 1, 10),  # the leader
        (11, 10, 10),  # its child
        (12, 1, 10),  # an orphan, still in the session
        (13, 12, 13),  # the orphan's child, in its own session
        (14, 13, 14),
        (20, 1, 20),  # an unrelated process
        (21, 20, 20),
    )
    assert members(seen, 10) == [10, 11, 12, 13, 14]


def test_session_members_are_found_after_the_session_leader_exits() -> None:
    assert members(table((1, 0, 1), (12, 1, 10), (20, 1, 20)), 10) == [12]


def test_session_members_exclude_zombies_but_include_their_children() -> None:
    assert members(table((10, 1, 10, True), (11, 10, 11)), 10) == [11]


def test_session_of_an_unknown_pid_has_no_members() -> None:
    assert members(table((1, 0, 1), (20, 1, 20)), 10) == []


def test_process_table_contains_the_current_process() -> None:
    me = process_table()[os.getpid()]
    assert (me.parent, me.session, me.zombie) == (os.getppid(), os.getsid(0), False)
    assert me.started == start_time(os.getpid())


def test_zombie_has_no_start_time() -> None:
    child = subprocess.Popen(["true"])
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    seen = find(child.pid)
    assert seen is not None
    assert seen.zombie
    assert start_time(child.pid) == ""
    child.wait()
    assert find(child.pid) is None


def test_process_name_with_parentheses_and_spaces_is_parsed() -> None:
    """Linux puts the name, which a process can choose freely, unescaped into /proc/PID/stat."""
    name = "import ctypes; ctypes.CDLL(None).prctl(15, b'a) R 1 (b', 0, 0, 0); print(flush=True)"
    argv = [sys.executable, "-c", f"{name}; input()"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        seen = find(child.pid)
        child.communicate(b"\n")
    assert seen is not None
    assert (seen.parent, seen.session) == (os.getpid(), os.getsid(0))


def test_boot_id_is_stable() -> None:
    assert len(boot_id()) >= 32
    assert boot_id() == boot_id()


def test_ps_fallback_matches_proc(monkeypatch: pytest.MonkeyPatch) -> None:
    by_proc = process_table()[os.getpid()]
    monkeypatch.setattr(processes, "_has_proc", lambda: False)
    by_ps = process_table()[os.getpid()]
    assert (by_ps.pid, by_ps.parent, by_ps.zombie) == (by_proc.pid, by_proc.parent, False)
    assert by_ps.session == os.getpgid(0)
    assert by_ps.started == start_time(os.getpid()) != ""
    assert find(by_proc.pid) == by_ps
