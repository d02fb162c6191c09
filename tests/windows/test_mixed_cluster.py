"""A cluster with one cell that runs plain local processes, and one cell on Windows.

Workloads are placed by their root file system or by their placement tags.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.windows.wine import IMAGE, WindowsProgram, python, windows_path

_START_S = 60.0
WINDOWS, LINUX = "cell-2", "cell-1"


@dataclass
class WindowsCell:
    """The second cell of a dev cluster, running on Windows."""

    dev: Dev
    program: WindowsProgram
    config: Path

    def start(self) -> None:
        self.program = _cell(self.config)
        until("the agent has started", lambda: "cell.started" in self.program.said, _START_S)

    def until_present(self) -> None:
        def is_present() -> bool:
            assert self.program.runs, self.program.said
            if "cell.started" not in self.program.said:
                return False  # each query would take CPU time from the starting agent
            cells = self.dev.run("cell", "ls", "-o", "json").succeeded().records
            wanted = (WINDOWS, "PRESENT", "windows_hcs")
            fields = ("cell_id", "state", "backend")
            return any(tuple(each["cell"][name] for name in fields) == wanted for each in cells)

        try:
            until("the Windows cell is present", is_present, _START_S)
        finally:
            print(self.program.said)


def _cell(config: Path) -> WindowsProgram:
    return python("-m", "diegod", "--role=cell", "--config", windows_path(config))


@pytest.fixture(scope="module")
def cell(tmp_path_factory: pytest.TempPathFactory) -> Iterator[WindowsCell]:
    folder = tmp_path_factory.mktemp("mixed")
    with dev_cluster(new_terminal(folder / "home"), "exec", "--cells", "2") as dev:
        dev.run("dev", "kill", WINDOWS).succeeded()
        config = _on_windows(dev.directory / "parts" / WINDOWS, folder / "windows")
        made = WindowsCell(dev, _cell(config), config)
        made.until_present()
        yield made
        made.program.kill()


def _on_windows(part: Path, folder: Path) -> Path:
    """Write a cell's settings for its first start on Windows, and return the file's path."""
    folder.mkdir()
    lines = (part / "diegod.toml").read_text().partition("[cell.volumes.host]")[0].splitlines()
    for number, line in enumerate(lines):
        key, _, value = line.partition(" = ")
        if key in ("data_dir", "run_dir"):
            lines[number] = f"{key} = '{windows_path(folder / key)}'"
        elif key == "dir":
            lines[number] = f"{key} = '{windows_path(Path(json.loads(value)))}'"
        elif key == "backends":
            lines[number] = 'backends = ["windows_hcs"]\noptional_placement_tags = ["os:windows"]'
    image = windows_path(IMAGE)
    lines.append(f"[backends.windows_hcs]\npreloaded = {{ windows = '{image}', both = '{image}' }}")
    config = folder / "diegod.toml"
    config.write_text("\n".join(lines))
    return config


@pytest.mark.ci
def test_a_workload_runs_on_the_cell_that_has_its_rootfs(cell: WindowsCell) -> None:
    say = ("--", "sh", "-c", "echo $DIEGOD_CELL_ID")
    for rootfs, there in (("preloaded:windows", WINDOWS), ("preloaded:busybox", LINUX)):
        done = cell.dev.run("task", "run", "--rootfs", rootfs, *say).succeeded()
        assert done.out == f"{there}\n"


def test_a_workload_runs_on_the_cell_that_matches_its_tags(cell: WindowsCell) -> None:
    spec = (
        "kind: task\ntask_guid: tagged\nrootfs: preloaded:both\nplacement_tags: ['os:windows']\n"
        "action: {run: {path: sh, args: [-c, 'echo $DIEGOD_CELL_ID; exit 3']}}\n"
    )
    cell.dev.run("apply", "-", given=spec.encode()).succeeded()
    assert cell.dev.run("task", "wait", "tagged").status == 1
    assert cell.dev.run("logs", "tagged").out == f"{WINDOWS}\n"


def test_a_missing_executable_gives_exit_status_127(cell: WindowsCell) -> None:
    done = cell.dev.run("task", "run", "--rootfs", "preloaded:windows", "--", "no-such-program")
    assert done.status == 127
    assert "cannot run no-such-program: not found in the container" in done.err


def test_instances_outlive_the_agent(cell: WindowsCell) -> None:
    """After a kill, the restarted agent finds its instances through Windows and its own files."""
    run, dev = ("--rootfs", "preloaded:windows", "--port", "8080", "--check", "http:8080"), cell.dev
    dev.run("lrp", "run", "web", "-n", "2", *run, "--", "httpd", "-f", "-p", "8080").succeeded()
    before = dev.run("lrp", "ps", "web", "-o", "json").succeeded().records
    assert {each["cell_id"] for each in before} == {WINDOWS}
    cell.program.kill()
    cell.start()
    assert cell.program.said.count("adopted") == 2
    after = dev.run("lrp", "ps", "web", "-o", "json").succeeded().records
    guids = [sorted(each["instance_guid"] for each in some) for some in (before, after)]
    assert guids[0] == guids[1]
    dev.run("lrp", "rm", "web", "-y").succeeded()
