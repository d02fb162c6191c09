"""Markers select the suites, and `make test-all` records their results and resumes."""

import json
import os
import re
import subprocess
import sys
from dataclasses import replace

import pytest

from tests.repo import tree
from tools.testing import all as test_all
from tools.testing.results import Result, load_results, save_result
from tools.testing.suites import PARTITION, RELEASE_SUITES, SUITES

QUICK_FILE = "tests/unit/models/lifecycle/test_restart.py"
INTEGRATION_FILE = "tests/repo/test_transcript.py"
LONG_FILE = "plugins/runc/tests/test_full_cell.py"
PUSH_FILE = "tests/push/test_generated_apps.py"
PASSED = Result("abc1234", 0, 60.0, passed=5, skipped=0, failures=[])


def run_pytest(*arguments):
    environment = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    done = subprocess.run(command, cwd=tree.ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def collected(*arguments):
    return [line for line in run_pytest("--collect-only", *arguments).splitlines() if "::" in line]


def files_of(tests):
    return {each.partition("::")[0] for each in tests}


def test_named_paths_are_collected_whatever_their_suite():
    files = {QUICK_FILE, INTEGRATION_FILE, LONG_FILE, PUSH_FILE}
    assert files_of(collected(*files)) == files
    assert files_of(collected(*files, "-m", "integration")) == {INTEGRATION_FILE}
    assert files_of(collected(*files, "-m", "long")) == {LONG_FILE}
    assert files_of(collected(*files, "-m", "push")) == {PUSH_FILE}


def test_without_paths_only_the_quick_suite_runs():
    files = (QUICK_FILE, INTEGRATION_FILE, LONG_FILE, PUSH_FILE)
    output = run_pytest("-n", "1", "-v", "-v", "-o", f"testpaths={' '.join(files)}")
    assert set(re.findall(r"PASSED (\S+)::", output)) == {QUICK_FILE}
    assert "Other suites did not run" in output


def test_the_summary_names_the_other_suites_of_the_named_paths():
    output = run_pytest("-n", "1", "-m", "quick", QUICK_FILE, LONG_FILE, PUSH_FILE)
    assert re.search(r"Tests left out: \d+ of long, \d+ of push\.", output)


def test_ci_runs_every_scenario_that_the_manual_lists():
    section = (tree.ROOT / "docs/testing.md").read_text().partition("## Scenarios")[2]
    listed = re.findall(r"`(\S+\.py)` `(test_\w+)`", section.partition("\n## ")[0])
    assert len(listed) > 10
    in_ci = collected(*{file for file, _ in listed}, "-m", SUITES["ci"].expression)
    for file, name in listed:
        assert any(each.startswith(f"{file}::{name}") for each in in_ci), (file, name)


def test_only_the_virtual_machine_is_not_in_test_all():
    assert [each.name for each in PARTITION if each not in RELEASE_SUITES] == ["vm"]


class FakePytest:
    """Replaces hours of tests. `outcomes` has the child element of a suite's only test case."""

    def __init__(self):
        self.suites, self.outcomes, self.interrupts = [], {}, ""

    def __call__(self, guard, suite, options, workers):
        self.suites.append(suite.name)
        outcome = self.outcomes.get(suite.name, "")
        case = f'<testcase classname="file" name="test_x">{outcome}</testcase>'
        with open(options[0].removeprefix("--junitxml="), "w") as report:
            report.write(f"<testsuite>{case}</testsuite>")
        if suite.name == self.interrupts:
            guard.interruption = 130
        return int("failure" in outcome)


class FakeGuard:
    """Replaces the guard, which would kill the other children of this worker."""

    interruption = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        return None


@pytest.fixture
def fake(monkeypatch):
    fake = FakePytest()
    monkeypatch.setattr(test_all, "run_suite", fake)
    monkeypatch.setattr(test_all, "Guard", FakeGuard)
    return fake


def test_an_interrupted_run_resumes_and_repeats_failures_last(fake, tmp_path, capsys):
    first, second, third, *others = (each.name for each in RELEASE_SUITES)
    fake.outcomes, fake.interrupts = {first: "<failure/>"}, third
    assert test_all.main([], tmp_path) == 130
    assert load_results(tmp_path).keys() == {first, second}
    output = capsys.readouterr().out
    assert re.search(rf"^{first} +FAILED", output, re.MULTILINE)
    assert re.search(rf"^{third} +not run", output, re.MULTILINE)
    assert f"{first}: file::test_x" in output

    fake.__init__()
    assert test_all.main([], tmp_path) == 0
    assert fake.suites == [third, *others, first]

    fake.__init__()
    assert test_all.main([], tmp_path) == 0
    assert fake.suites == [first, second, third, *others], "a complete run is not resumed"


def test_a_suite_with_a_skipped_test_has_not_passed(fake, tmp_path):
    fake.outcomes = {"docker": "<skipped/>"}
    assert test_all.main(["docker"], tmp_path) == 1


def test_results_of_another_commit_are_named_and_can_be_discarded(fake, tmp_path, capsys):
    save_result(tmp_path, SUITES["long"], PASSED)
    save_result(tmp_path, SUITES["push"], replace(PASSED, status=1))
    assert test_all.main(["--table"], tmp_path) == 1
    output = capsys.readouterr().out
    assert re.search(r"^long +passed +abc1234", output, re.MULTILINE)
    assert "push: exit status 1" in output
    assert "another commit" in output
    assert fake.suites == []

    assert test_all.main(["--restart"], tmp_path) == 0
    assert json.loads((tmp_path / "long.json").read_text())["commit"] != PASSED.commit
