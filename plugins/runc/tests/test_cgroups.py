"""Cgroup handling, tested on directories that imitate the cgroup file system."""

import os
from pathlib import Path

import pytest
from diegod.oci.cgroups import Cgroups
from diegod.oci.usage import read_usage


@pytest.fixture
def version_1(tmp_path: Path) -> Path:
    for controller in ("memory", "pids"):
        group = tmp_path / controller / "diegod/ab/h"
        group.mkdir(parents=True)
        (tmp_path / controller / "cgroup.procs").write_text("1\n")
        (group / "cgroup.procs").write_text("11\n12\n")
    (tmp_path / "cpu").symlink_to("memory")
    (tmp_path / "memory/memory.memsw.limit_in_bytes").touch()
    return tmp_path


def test_cgroup_v1_is_detected(version_1: Path) -> None:
    found = Cgroups.detect(version_1)
    assert (found.version, found.swap_limit) == (1, True)
    assert [root.name for root in found.roots] == ["memory", "pids"]  # the symbolic link is skipped


def test_cgroup_v2_is_detected(tmp_path: Path) -> None:
    (tmp_path / "cgroup.controllers").touch()
    assert Cgroups.detect(tmp_path) == Cgroups(2, (tmp_path,), True)


def test_pids_and_children_are_listed_once_across_hierarchies(version_1: Path) -> None:
    cgroups = Cgroups.detect(version_1)
    assert cgroups.pids("/diegod/ab/h") == [11, 12]
    assert cgroups.pids("/diegod/ab/none") == []
    assert cgroups.children("/diegod/ab") == ["h"]
    assert cgroups.children("/diegod/none") == []


def test_oom_kills_are_counted_on_cgroup_v1(version_1: Path) -> None:
    cgroups = Cgroups.detect(version_1)
    assert cgroups.oom_kills("/diegod/ab/h") == 0
    control = version_1 / "memory/diegod/ab/h/memory.oom_control"
    control.write_text("oom_kill_disable 0\nunder_oom 0\noom_kill 2\n")
    assert cgroups.oom_kills("/diegod/ab/h") == 2


def test_oom_kills_are_counted_on_cgroup_v2(tmp_path: Path) -> None:
    (tmp_path / "cgroup.controllers").touch()
    (tmp_path / "diegod/ab/h").mkdir(parents=True)
    (tmp_path / "diegod/ab/h/memory.events").write_text("low 0\noom 1\noom_kill 1\n")
    assert Cgroups.detect(tmp_path).oom_kills("/diegod/ab/h") == 1


@pytest.mark.root
@pytest.mark.parametrize("version", [1, 2])
def test_cgroup_removed_during_a_read_reports_no_usage_and_no_oom_kills(
    version: int, tmp_path: Path
) -> None:
    """The symbolic links point to an open file of a real cgroup that has been removed."""
    group = Cgroups.detect().roots[-1] / f"diegod-test-{os.getpid()}"
    group.mkdir()
    try:
        file = (group / "cgroup.procs").open()
    finally:
        group.rmdir()
    with file:
        for name in ("memory.oom_control", "memory.events", "memory.stat"):
            (tmp_path / name).symlink_to(f"/proc/self/fd/{file.fileno()}")
        with pytest.raises(OSError, match="No such device"):
            (tmp_path / "memory.stat").read_text()
        cgroups = Cgroups(version, (tmp_path,), True)
        assert cgroups.oom_kills("/") == 0
        assert read_usage(cgroups, "/") is None


def test_the_cpu_weight_does_not_depend_on_the_runtime(tmp_path: Path) -> None:
    (tmp_path / "cpu.weight").touch()
    Cgroups(1, (tmp_path,), True).set_cpu_weight("/", 7)
    assert (tmp_path / "cpu.weight").read_text() == ""
    Cgroups(2, (tmp_path,), True).set_cpu_weight("/", 7)
    assert (tmp_path / "cpu.weight").read_text() == "7"


def test_missing_controller_is_reported(version_1: Path) -> None:
    assert Cgroups.detect(version_1).missing_controllers() == ["cpu"]


def test_controllers_are_delegated_only_inside_a_container(tmp_path: Path) -> None:
    """The root cgroup's processes must move out first, or no child cgroup could have a limit."""
    for name, text in (
        ("cgroup.controllers", "cpu memory pids\n"),
        ("cgroup.subtree_control", "\n"),
        ("cgroup.procs", "1\n"),
    ):
        (tmp_path / name).write_text(text)
    Cgroups.detect(tmp_path).delegate_controllers()
    assert not (tmp_path / "init").exists(), "the host's own root is left alone"
    (tmp_path / "cgroup.type").write_text("domain\n")
    Cgroups.detect(tmp_path).delegate_controllers()
    assert (tmp_path / "init/cgroup.procs").read_text() == "1"
    assert (tmp_path / "cgroup.subtree_control").read_text() == "+cpu +memory +pids"


def test_parent_cgroup_is_not_removed_while_it_contains_another_cells_cgroup(
    tmp_path: Path,
) -> None:
    cgroups = Cgroups(1, (tmp_path / "pids", tmp_path / "unified"), False)
    cgroups.hold("/diegod/ab")
    cgroups.remove_if_empty("/diegod")
    assert all((root / "diegod/ab").is_dir() for root in cgroups.roots)
