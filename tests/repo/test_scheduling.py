"""xdist distributes the tests between two workers as `tests/scheduling.py` specifies."""

import os
import re
import subprocess
import sys
import threading
from itertools import chain
from pathlib import Path

import pytest

from tests import worker_lock
from tests.repo import tree
from tests.scheduling import (
    ALONE,
    APART,
    HEAVY,
    LARGE_SITES,
    LONG,
    ON_SHARED_CLUSTERS,
    TOGETHER,
    place_in_line,
    scope,
)
from tools.testing.suites import CI, ON_CGROUP_2, UNIT_TESTS, USING_PROGRAMS


def test_all_tests_of_a_file_run_in_one_worker() -> None:
    """The test runs pytest with two workers, on tests that have no prerequisites."""
    command = [sys.executable, "-m", "pytest", "-n", "2", "-v", "-p", "no:cacheprovider"]
    paths = ["tests/unit/models/lifecycle/test_restart.py", "tests/cluster/nodes/test_demo.py"]
    chosen = "lists_its_steps or unknown_demo_step or test_restart"
    env = {name: value for name, value in os.environ.items() if name != "PYTEST_ADDOPTS"}
    run = subprocess.run(
        [*command, "-k", chosen, *paths],
        cwd=tree.ROOT,
        env=env,
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 0, run.stdout + run.stderr
    by_file: dict[str, set[str]] = {}
    for worker, file in re.findall(r"\[(gw\d)\].* PASSED (\S+?)::", run.stdout):
        by_file.setdefault(file, set()).add(worker)
    assert by_file.keys() == set(paths)
    assert sorted(map(len, by_file.values())) == [1, 1], "a file has one worker"
    assert len(set.union(*by_file.values())) == 2, "and both have something to do"


def test_the_fourth_worker_of_ci_starts_when_a_heavy_file_has_finished(tmp_path: Path) -> None:
    (tmp_path / HEAVY[0]).mkdir(parents=True)
    for name in (*(f"{HEAVY[0]}test_{n}" for n in "abc"), *(f"test_{n}" for n in range(20))):
        (tmp_path / f"{name}.py").write_text(
            "import pytest, time\n@pytest.mark.ci\n"
            f"def test_x(): time.sleep({0.5 * name.startswith(HEAVY)})"
        )
    env = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    output = subprocess.check_output(
        [sys.executable, "-m", "pytest", "-ptests.run_plugin", "-n4", "-v", "-m", CI.expression],
        cwd=tmp_path,
        env=env | {"PYTHONPATH": str(tree.ROOT)},
        text=True,
    )
    workers, files = zip(*re.findall(r"\[(gw\d)\].* PASSED (\S+?)::", output), strict=True)
    assert files[0].startswith(HEAVY)
    assert (len(set(workers)), len(files)) == (4, 23)


def test_every_path_in_the_scheduling_rules_exists() -> None:
    files = [tree.name_of(path) for path in tree.all_files()]
    rules = (LONG, USING_PROGRAMS, APART, ON_SHARED_CLUSTERS, LARGE_SITES, UNIT_TESTS, *TOGETHER)
    for path in chain(HEAVY, *rules):
        assert any(file.startswith(path) for file in files), path


@pytest.mark.parametrize("prefix", ON_CGROUP_2)
def test_each_test_that_is_repeated_on_cgroup_v2_exists(prefix: str) -> None:
    file, _, name = prefix.partition("::")
    assert name.partition("[")[0] in (tree.ROOT / file).read_text()


def test_node_ids_determine_the_scope_and_order_of_tests() -> None:
    first, other = "tests/sim/test_bbs.py::test_x[1]", "tests/sim/test_bbs.py::test_x[2]"
    assert scope(first) != scope(other)
    assert scope("tests/stress/chaos/test_run.py::test_x") == scope(
        "tests/stress/storm/test_run.py::test_y"
    )
    assert (
        scope("tests/cluster/nodes/test_dev.py::test_x[exec]") == "tests/cluster/nodes/test_dev.py"
    )
    tasks, lrps = (
        "tests/cluster/workloads/test_tasks.py::test_x",
        "tests/cluster/workloads/test_lrps.py::test_y",
    )
    assert scope(f"{tasks}[runc]") == scope(f"{lrps}[3-runc]") != scope(f"{lrps}[exec]")
    assert place_in_line(first) < place_in_line(
        "tests/unit/models/lifecycle/test_restart.py::test_x"
    )


@pytest.mark.parametrize("nodeid", ALONE)
def test_a_test_that_runs_alone_exists_and_comes_last(nodeid: str) -> None:
    file, _, name = nodeid.partition("::")
    assert f"def {name}(" in (tree.ROOT / file).read_text()
    assert scope(nodeid) != scope(f"{file}::test_x")
    assert place_in_line(nodeid) > place_in_line("tests/unit/cli/test_app.py::test_x")


@pytest.mark.parametrize(("first", "second"), [(True, False), (False, True), (False, False)])
def test_only_an_exclusive_test_makes_a_worker_wait(
    tmp_path: Path, first: bool, second: bool
) -> None:
    has_run = threading.Event()

    def other_worker() -> None:
        with worker_lock.locked(tmp_path, exclusive=second):
            has_run.set()

    other = threading.Thread(target=other_worker)
    with worker_lock.locked(tmp_path, exclusive=first):
        other.start()
        must_wait = first or second
        assert has_run.wait(0.2 if must_wait else 30) != must_wait
    other.join()
    assert has_run.is_set()
