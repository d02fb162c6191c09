"""Gives every test the marker of its suite, and reports the suites that a run leaves out.

Without `-m`, a run has the tests in the paths that it names. If it names none, it has the suite
`quick`. The suites are listed in tools/testing/suites.py.
"""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.testing.suites import (
    CGROUP_2,
    INTEGRATION,
    ON_CGROUP_2,
    PARTITION,
    QUICK,
    SUITES,
    UNIT_TESTS,
    USING_PROGRAMS,
    Suite,
)

_LEFT_OUT = pytest.StashKey[dict[str, int]]()
_PATHS = pytest.StashKey[list[Path]]()
#: A unit test with one of these markers needs root, or a program that `make test` does not install.
_NOT_QUICK = {"root", "cluster", "skipif"}


def pytest_configure(config: pytest.Config) -> None:
    for suite in SUITES.values():
        config.addinivalue_line("markers", f"{suite.name}: {suite.contents}")
    everything = {config.rootpath / path for path in (".", *config.getini("testpaths"))}
    named = {(config.invocation_params.dir / Path(each)).resolve() for each in config.args}
    if not config.option.markexpr and named <= everything:
        config.option.markexpr = QUICK.name
    if named <= everything and (suite := SUITES.get(config.option.markexpr)) and suite.paths:
        config.stash[_PATHS] = [config.rootpath / each for each in suite.paths]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Omit the files that have no test of the suite. Each worker would import all of them."""
    if paths := config.stash.get(_PATHS, None):
        own = f"{collection_path}/"
        if not any(own.startswith(f"{each}/") or f"{each}/".startswith(own) for each in paths):
            return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(
    config: pytest.Config, items: list[pytest.Item]
) -> Iterator[None]:
    suites = {item: _suite_of(item) for item in items}
    for item, suite in suites.items():
        item.add_marker(suite.name)
        if suite.timeout_s is not None and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(suite.timeout_s))
        if item.nodeid.startswith(USING_PROGRAMS) and suite.name != "crun":
            item.add_marker("programs")
        if item.nodeid.startswith(ON_CGROUP_2) and suite.name != "crun":
            item.add_marker(CGROUP_2.name)
    yield  # pytest applies -m and -k
    counts = Counter(suites[item].name for item in suites.keys() - set(items))
    config.stash[_LEFT_OUT] = getattr(config, "workeroutput", {})["left_out"] = dict(counts)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node) -> None:
    """Read a worker's collection results. Under xdist, only the workers collect tests."""
    if left_out := getattr(node, "workeroutput", {}).get("left_out"):
        node.config.stash[_LEFT_OUT] = left_out


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    if _PATHS in config.stash:
        terminalreporter.write_line("Other suites did not run. To list them: make test SUITE=help")
    elif counts := config.stash.get(_LEFT_OUT, {}):
        listed = ", ".join(f"{counts[name]} of {name}" for name in SUITES if name in counts)
        terminalreporter.write_line(f"Tests left out: {listed}. To run them: make test SUITE=NAME")


def _suite_of(item: pytest.Item) -> Suite:
    markers = {marker.name for marker in item.iter_markers()}
    for suite in PARTITION:
        if suite.name in markers or (suite.directory and item.nodeid.startswith(suite.directory)):
            return suite
    is_quick = item.nodeid.startswith(UNIT_TESTS) and not markers & _NOT_QUICK
    return QUICK if is_quick else INTEGRATION
