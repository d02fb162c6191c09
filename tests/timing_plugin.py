"""Prints the slowest fixtures and files of a test run."""

import time
from collections import Counter
from collections.abc import Generator

import pytest

_SHOWN = 10
_SHOWN_FROM_S = 1.0
_FIXTURES = pytest.StashKey[Counter[str]]()


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_FIXTURES] = Counter()


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(
    fixturedef: pytest.FixtureDef, request: pytest.FixtureRequest
) -> Generator[None, object, object]:
    started_at = time.monotonic()
    try:
        return (yield)
    finally:
        name = f"{fixturedef.argname} ({fixturedef.func.__module__})"
        request.config.stash[_FIXTURES][name] += time.monotonic() - started_at


def pytest_sessionfinish(session: pytest.Session) -> None:
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["fixture_seconds"] = dict(session.config.stash[_FIXTURES])


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node) -> None:
    node.config.stash[_FIXTURES].update(getattr(node, "workeroutput", {}).get("fixture_seconds"))


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    files: Counter[str] = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                files[report.nodeid.partition("::")[0]] += report.duration
    for title, seconds in (("fixtures", config.stash[_FIXTURES]), ("files", files)):
        if slow := [each for each in seconds.most_common(_SHOWN) if each[1] >= _SHOWN_FROM_S]:
            terminalreporter.section(f"slowest {title}")
            for name, duration in slow:
                terminalreporter.write_line(f"{duration:6.0f} s  {name}")
