"""The rules of every test run.

- A test marked `root` is skipped where it cannot run, with the reason.
- With several workers, the tests of a file stay together, and slow ones start first.
- One line counts the skipped tests by reason. In CI, as root, a skipped test fails the run.
- The run fails if it leaves something behind on the machine.
- Ctrl-C runs the teardown of all fixtures, also if a shell started the run in the background.
"""

import gc
import itertools
import os
import re
import shutil
import signal
from collections import Counter
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest
from hypothesis import settings

from tests import needs, skips, worker_lock
from tests.cluster import ready_program
from tests.scheduling import ALONE, SuiteScheduling, place_in_line
from tools import leaks

# The same examples in each run, however slow the machine is. The fuzzer finds others.
settings.register_profile("suite", derandomize=True, deadline=None, database=None)
settings.register_profile(
    "fuzz", max_examples=int(os.environ.get("EXAMPLES", "20000")), deadline=None
)
settings.load_profile("suite")

_NUMBERS = itertools.count()
_HAS_ALONE = pytest.StashKey[bool]()
_BEFORE = pytest.StashKey[frozenset[str]]()
_OTHERS = pytest.StashKey[list[str]]()
_COMPLAINTS = pytest.StashKey[list[str]]()


def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> SuiteScheduling:
    signal.signal(signal.SIGINT, _wait_for_workers)
    # Xdist would start with the files that have the most tests.
    config.option.loadscopereorder = False
    return SuiteScheduling(config, log)


def _wait_for_workers(*_: object) -> None:
    """Wait for the workers after Ctrl-C.

    If this process exited, xdist would stop their teardown.
    """
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.fixture(scope="session", autouse=True)
def _close_command_server() -> Iterator[None]:
    """Stop the server process of `Terminal.run`, which the leak check would otherwise report."""
    yield
    ready_program.close()


@pytest.fixture
def tmp_path(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Path]:
    """Replaces pytest's fixture, which lists all earlier directories to choose a number."""
    name = re.sub(r"\W", "_", request.node.name)[:26]
    path = tmp_path_factory.getbasetemp() / f"{name}-{next(_NUMBERS)}"
    path.mkdir(0o700)
    yield path
    os.chdir(request.config.invocation_params.dir)  # a test may have entered the directory
    if request.node.get_closest_marker("quick") and not request.node.get_closest_marker("root"):
        shutil.rmtree(path, ignore_errors=True)  # it has no mounts, and is not on the disk yet


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(
    config: pytest.Config, items: list[pytest.Item]
) -> Iterator[None]:
    yield  # pytest selects by marks, and groups the tests that share a fixture
    if _is_worker(config):
        sharing = {item.path for item in items if "dev_clusters" in item.fixturenames}
        items.sort(key=lambda item: (place_in_line(item.nodeid), item.path not in sharing))
        config.stash[_HAS_ALONE] = any(item.nodeid in ALONE for item in items)
    for item in items:
        is_root = item.get_closest_marker("root") is not None
        if is_root and (reason := needs.lacking()):
            item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(wrapper=True, tryfirst=True)  # the wait does not count against the timeout
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    if not item.config.stash.get(_HAS_ALONE, False):
        return (yield)
    shared = Path(item.config.option.basetemp).parent  # xdist gives each worker a subdirectory
    with worker_lock.locked(shared, exclusive=item.nodeid in ALONE):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """The collected tests live for the whole run, so garbage collection can skip them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_sessionstart(session: pytest.Session) -> None:
    gc.set_threshold(10_000)  # as in diegod's own processes
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    # A shell's background job ignores these signals, and the tests' processes would inherit that.
    for number in (signal.SIGQUIT, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    if _is_worker(session.config):
        return
    os.environ[leaks.RUN_VARIABLE] = str(os.getpid())  # inherited by workers and their children
    session.config.stash[_BEFORE] = leaks.snapshot(str(os.getpid()))


@pytest.hookimpl(trylast=True)  # after xdist has stopped its workers
def pytest_sessionfinish(session: pytest.Session) -> None:
    if _is_worker(session.config) or _BEFORE not in session.config.stash:
        return
    session.config.stash[_OTHERS] = list(leaks.others(str(os.getpid())))[:1]
    complaints = [
        *(f"left behind: {thing}" for thing in _left_behind(session.config)),
        *(f"skipped on CI: {count} × {why}" for why, count in _forbidden_skips(session.config)),
    ]
    session.config.stash[_COMPLAINTS] = complaints
    if complaints and session.exitstatus == pytest.ExitCode.OK:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    skipped = _skipped(config)
    if skipped:
        passed = len(terminalreporter.getreports("passed"))
        terminalreporter.write_line(skips.line(passed, skipped))
    for other in config.stash.get(_OTHERS, []):
        terminalreporter.write_line(f"links, mounts and the like not checked, because of {other}")
    for complaint in config.stash.get(_COMPLAINTS, []):
        terminalreporter.write_line(complaint, red=True)


def _left_behind(config: pytest.Config) -> list[str]:
    return leaks.left_behind(str(os.getpid()), config.stash[_BEFORE])


def _forbidden_skips(config: pytest.Config) -> list[tuple[str, int]]:
    is_strict = os.environ.get("CI") == "true" and os.geteuid() == 0
    return sorted(_skipped(config).items()) if is_strict else []


def _skipped(config: pytest.Config) -> Counter[str]:
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    return skips.reasons(reporter.getreports("skipped")) if reporter else Counter()


def _is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")
