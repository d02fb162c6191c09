"""The summary of a run: skipped tests, leftovers and the slowest parts."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests import needs, skips

ROOT = Path(__file__).parents[2]


def test_the_summary_counts_skipped_tests_by_reason() -> None:
    skipped = Counter({"needs root": 51, "needs dockerd": 7})
    assert skips.line(612, skipped) == "612 passed, 58 skipped: 51 need root, 7 need dockerd"


def test_the_summary_uses_the_singular_and_prints_other_reasons_verbatim() -> None:
    skipped = Counter({"needs root": 1, "not on this file system": 1})
    assert skips.line(3, skipped) == "3 passed, 2 skipped: 1 needs root, 1 not on this file system"


def run_a_test(folder: Path, source: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run pytest with the project's plugin on a test file with this source."""
    (folder / "test_one.py").write_text(source)
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "tests.run_plugin",
        "-p",
        "tests.timing_plugin",
        "-p",
        "no:cacheprovider",
        ".",
    ]
    kept = {key: os.environ[key] for key in os.environ if key not in {"CI", "PYTEST_XDIST_WORKER"}}
    return subprocess.run(
        command, cwd=folder, env=kept | {"PYTHONPATH": str(ROOT)} | environment,
        capture_output=True, text=True, check=False,
    )  # fmt: skip


SKIPPED = "import pytest\ndef test_a(): pytest.skip('needs dockerd')\ndef test_b(): pass\n"
SLOW = "import pytest, time\n@pytest.fixture\ndef server(): time.sleep(1)\ndef test_a(server): pass"
LEAKING = "import subprocess\ndef test_a(): subprocess.Popen(['sleep', '60'])\n"


def test_a_run_reports_its_skipped_tests(tmp_path: Path) -> None:
    done = run_a_test(tmp_path, SKIPPED)
    assert done.returncode == 0
    assert "1 passed, 1 skipped: 1 needs dockerd" in done.stdout.splitlines()


@pytest.mark.root
def test_on_ci_a_skipped_test_fails_the_run(tmp_path: Path) -> None:
    done = run_a_test(tmp_path, SKIPPED, CI="true")
    assert done.returncode == 1
    assert "skipped on CI: 1 × needs dockerd" in done.stdout.splitlines()


def test_a_run_that_leaves_a_process_fails_and_names_it(tmp_path: Path) -> None:
    done = run_a_test(tmp_path, LEAKING)
    [line] = [line for line in done.stdout.splitlines() if line.startswith("left behind: process")]
    os.kill(int(line.split()[3].rstrip(":")), 9)
    assert done.returncode == 1
    assert "sleep 60" in line
    assert "test_one.py::test_a" in line


def test_a_run_prints_its_slowest_fixtures_and_files(tmp_path: Path) -> None:
    lines = run_a_test(tmp_path, SLOW).stdout.partition("slowest fixtures")[2].splitlines()
    assert [line.split(" s  ")[1] for line in lines if " s  " in line] == [
        "server (test_one)",
        "test_one.py",
    ]


def test_root_tests_are_skipped_only_for_a_missing_prerequisite() -> None:
    reason = needs.lacking()
    assert reason is None or reason.startswith("needs ")
    assert os.geteuid() == 0 or reason == "needs root"
