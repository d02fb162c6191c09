"""The recorded results of `make test-all`: one file for each finished suite."""

import json
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from xml.etree import ElementTree

from tools.testing.suites import Suite


@dataclass(frozen=True)
class Result:
    commit: str
    status: int  # pytest's exit status
    duration_s: float
    passed: int
    skipped: int
    failures: list[str]

    @property
    def is_passed(self) -> bool:
        """Whether the suite passed without skipping any test."""
        return self.status == 0 and self.passed > 0 and not self.skipped


def current_commit(checkout: Path) -> str:
    command = ["git", "describe", "--always", "--dirty", "--exclude=*"]
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=False)
    return done.stdout.strip() or "unknown"


def read_report(junit: Path, commit: str, status: int, duration_s: float) -> Result:
    """Read a result from the JUnit report, which is missing if pytest did not start."""
    cases = list(ElementTree.parse(junit).iter("testcase")) if junit.exists() else []  # noqa: S314
    failed = [each for each in cases if {"failure", "error"} & {child.tag for child in each}]
    skipped = sum(each.find("skipped") is not None for each in cases)
    names = [f"{each.get('classname')}::{each.get('name')}" for each in failed]
    return Result(commit, status, duration_s, len(cases) - len(failed) - skipped, skipped, names)


def load_results(directory: Path) -> dict[str, Result]:
    return {file.stem: Result(**json.loads(file.read_text())) for file in directory.glob("*.json")}


def save_result(directory: Path, suite: Suite, result: Result) -> None:
    new = directory / f"{suite.name}.new"
    new.write_text(json.dumps(asdict(result)))
    new.replace(directory / f"{suite.name}.json")


def unfinished(suites: Sequence[Suite], results: Mapping[str, Result]) -> list[Suite]:
    """Return the suites that have not run, followed by those that failed."""
    missing = [each for each in suites if each.name not in results]
    recorded = [each for each in suites if each.name in results]
    return missing + [each for each in recorded if not results[each.name].is_passed]


def table(suites: Sequence[Suite], results: Mapping[str, Result]) -> list[str]:
    row = "{:<13}{:<9}{:<16}{:>7}{:>8}{:>9}{:>9}".format
    lines = [row("suite", "result", "commit", "passed", "failed", "skipped", "minutes")]
    failures = []
    for suite in suites:
        if (result := results.get(suite.name)) is None:
            lines.append(f"{suite.name:<13}not run")
            continue
        counts = result.passed, len(result.failures), result.skipped
        verdict = "passed" if result.is_passed else "FAILED"
        minutes = f"{result.duration_s / 60:.1f}"
        lines.append(row(suite.name, verdict, result.commit, *counts, minutes))
        failures += [f"{suite.name}: {name}" for name in result.failures]
        if result.status and not result.failures:
            failures.append(f"{suite.name}: exit status {result.status}; see the suite's output")
    return lines + failures
