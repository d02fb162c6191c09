"""The pytest plugin behind `pytest --diegod-backend=NAME` and the options for other plugin kinds.

It runs the conformance suite of an installed plugin and reports the results. Every pytest run in an
environment with diegod loads this module, so it imports nothing heavy. Without one of its options
it does nothing.
"""

import inspect
import json
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

KINDS = (
    "backend",
    "check",
    "strategy",
    "filter",
    "volume-driver",
    "route-emitter",
    "builder",
    "database-engine",
)
_SUITES = Path(__file__).with_name("installed.py")
#: The keys of the JSON report for pytest's outcomes.
_OUTCOME_KEYS = {"passed": "proved", "failed": "failed", "skipped": "left out"}
#: How the terminal summary shows each key, in display order.
_LABELS = {"proved": "passed", "declared": "unsupported", "left out": "skipped", "failed": "failed"}
#: Marks a test as unsupported, from the worker that saw the exception to the reporting process.
_PROPERTY = "diegod-declared"


def pytest_addoption(parser: pytest.Parser) -> None:
    """Register the `--diegod-*` options."""
    group = parser.getgroup("diegod", "diegod plugin conformance tests")
    for kind in KINDS:
        group.addoption(
            f"--diegod-{kind}", metavar="NAME", help=f"run the conformance suite for this {kind}"
        )
    group.addoption(
        "--diegod-setting",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="set a plugin setting; VALUE is JSON or plain text (repeatable)",
    )
    group.addoption(
        "--diegod-rootfs",
        metavar="ROOTFS",
        default="preloaded:busybox",
        help=(
            "root file system for backend tests, with busybox's commands (default:"
            " preloaded:busybox)"
        ),
    )
    group.addoption("--diegod-report", metavar="FILE", help="write the results to FILE as JSON")


def chosen(config: pytest.Config) -> tuple[str, str] | None:
    """Return the kind and name of the plugin to test, or None if no option selects one."""
    for kind in KINDS:
        if name := config.getoption(f"--diegod-{kind}", None):
            return kind, str(name)
    return None


def settings(config: pytest.Config) -> dict[str, object]:
    """Return the values of `--diegod-setting`. Raise UsageError if one is not KEY=VALUE."""
    given: dict[str, object] = {}
    for setting in config.getoption("--diegod-setting"):
        key, equals, value = setting.partition("=")
        if not equals:
            raise pytest.UsageError(f"--diegod-setting {setting}: expected KEY=VALUE")
        try:
            given[key] = json.loads(value)
        except ValueError:
            given[key] = value
    return given


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Collect the selected plugin's suite instead of the tests in the current directory."""
    wanted = chosen(config)
    if wanted is None:
        return
    # Register pytest-timeout's marker, which takes effect if that plugin is installed.
    config.addinivalue_line("markers", "timeout(seconds): how long a test may take")
    pytest.register_assert_rewrite(
        *(f"{__package__}.{each.stem}" for each in _SUITES.parent.glob("*suite*.py"))
    )
    from diegod.node.plugins import load_all_plugins

    plugins = load_all_plugins()
    if not plugins.is_ready(*wanted):
        raise pytest.UsageError(plugins.why_not(*wanted))
    settings(config)
    # pytest-asyncio warns about an unset option that the suites do not need.
    warnings.filterwarnings("ignore", 'The configuration option "asyncio_default', Warning)
    kind = "".join(word.capitalize() for word in wanted[0].split("-"))
    config.args[:] = [f"{_SUITES}::Test{kind}"]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Iterator[None]:
    """Mark each test that was skipped because the plugin does not support its feature, and
    add to a failure the rule that it breaks and the output of its containers.
    """
    outcome: Any = yield
    report: pytest.TestReport = outcome.get_result()
    if call.excinfo is not None and type(call.excinfo.value).__name__ == "NotDeclaredError":
        report.user_properties.append((_PROPERTY, True))
    function = getattr(item, "function", None)
    if report.failed and function is not None and function.__module__.startswith(__package__):
        name = function.__name__.removeprefix("test_").replace("_", " ")
        report.sections.append(
            ("diegod: the rule", inspect.getdoc(function) or f"{name.capitalize()}.")
        )
        if bench := getattr(item, "funcargs", {}).get("bench"):
            report.sections.append(("diegod: the test's containers", bench.description()))


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print the results for each suite, and write the JSON report if it was requested."""
    if chosen(config) is None:
        return
    found = _results(terminalreporter.stats)
    width = max(map(len, found), default=0)
    terminalreporter.section("conformance results")
    for suite, counts in found.items():
        summary = ", ".join(
            f"{counts[key]} {label}" for key, label in _LABELS.items() if counts[key]
        )
        terminalreporter.write_line(f"{suite:<{width}}  {summary}")
    if place := config.getoption("--diegod-report"):
        kind, name = chosen(config) or ("", "")
        whole = {"kind": kind, "name": name, "promises": found}
        Path(place).write_text(json.dumps(whole, indent=2) + "\n")


def _results(stats: Mapping[str, list[Any]]) -> dict[str, Counter[str]]:
    """Count the test outcomes, by the suite that defines each test."""
    found: dict[str, Counter[str]] = {}
    for outcome, word in _OUTCOME_KEYS.items():
        for report in stats.get(outcome, ()):
            properties = dict(getattr(report, "user_properties", ()))
            word_now = "declared" if _PROPERTY in properties else word
            found.setdefault(_suite_name(report), Counter())[word_now] += 1
    return dict(sorted(found.items()))


def _suite_name(report: Any) -> str:
    return str(dict(report.user_properties).get("diegod-suite", "others"))


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Record the suite that defines the test: `LifecycleSuite` is recorded as "lifecycle"."""
    if not isinstance(item, pytest.Function) or item.cls is None or chosen(item.config) is None:
        return
    for parent in item.cls.__mro__:
        if item.originalname in vars(parent):
            text = parent.__name__.removesuffix("Suite")
            words = "".join(f" {c.lower()}" if c.isupper() else c for c in text).strip()
            item.user_properties.append(("diegod-suite", words))
            return
