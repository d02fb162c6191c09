"""Validation of plugin records, and the errors for missing plugins."""

import pytest

from diegod.cellruntime.checks.tcp import make_tcp_check
from diegod.contracts.check import HealthCheck
from diegod.plugins.registry import (
    PluginEntry,
    Plugins,
    PluginSource,
    PluginState,
    judged,
    registry,
)
from diegod.plugins.types import BackendPlugin, CheckPlugin
from diegod.v1.definition_pb2 import Check, CommandCheck, PluginCheck, TcpCheck

ACME = PluginSource("acme", "1.0", "/site/acme.py")


def backend(name: str = "acme", **fields: object) -> BackendPlugin:
    return BackendPlugin(name, 1, lambda *_: pytest.fail("not made"), **fields)  # type: ignore[arg-type]


def only(record: object, platform: str = "linux") -> Plugins:
    return registry([judged(record, ACME, platform)])


@pytest.mark.parametrize("name", ["", "Acme", "1st", "a b", "a.b", "a" * 65, None, "acme\n"])
def test_an_invalid_plugin_name_is_rejected(name: str) -> None:
    entry = judged(backend(name), ACME, "linux")
    assert entry.state is PluginState.REFUSED
    assert "invalid name" in entry.reason


def test_a_backend_for_another_platform_is_known_but_unavailable() -> None:
    plugins = only(backend(platforms=("win32",)), "linux")
    assert "acme" in plugins.backends
    assert plugins.why_not("backend", "acme") == (
        "backend acme (acme 1.0) is unavailable: requires win32, not linux"
    )


@pytest.mark.parametrize("platforms", [(), ("linux", "darwin")])
def test_a_backend_for_this_platform_is_ready(platforms: tuple[str, ...]) -> None:
    (entry,) = only(backend(platforms=platforms), "darwin").entries
    assert (entry.state, entry.reason) == (PluginState.READY, "")


def test_a_backend_that_is_not_in_this_release_is_unavailable() -> None:
    (entry,) = only(backend(unavailable="not in this release")).entries
    assert (entry.state, entry.reason) == (PluginState.UNAVAILABLE, "not in this release")


def test_the_error_for_an_unknown_plugin_lists_the_available_ones() -> None:
    plugins = only(backend())
    assert plugins.why_not("backend", "rnuc") == "backend rnuc not found; available: acme"
    assert plugins.why_not("backend", "runc").startswith("backend runc is not installed. To add")
    assert plugins.why_not("check", "tcp") == "check tcp not found; available: none"


def test_a_backend_that_fails_to_import_is_not_reported_as_missing() -> None:
    source = PluginSource("diegod-runc", "1.0", "")
    plugins = registry([PluginEntry("plugin", "runc", source, PluginState.BROKEN, "import failed")])
    assert not plugins.lacks_backend("runc")
    assert plugins.why_not("backend", "runc").endswith("(diegod-runc 1.0) is broken: import failed")


def test_plugins_of_different_kinds_may_share_a_name() -> None:
    check = CheckPlugin("acme", 1, lambda _: pytest.fail("not made"))
    plugins = registry([judged(record, ACME, "linux") for record in (backend(), check)])
    assert [entry.state for entry in plugins.entries] == [PluginState.READY] * 2


def test_the_error_for_a_duplicate_in_one_distribution_names_it_once() -> None:
    plugins = registry([judged(backend(), ACME, "linux")] * 2)
    assert dict(plugins.backends) == {}
    assert plugins.entries[0].reason == "acme 1.0 provides two backend plugins named acme"


def test_the_registry_cannot_be_changed() -> None:
    plugins = only(backend())
    with pytest.raises(TypeError):
        plugins.backends["other"] = backend()  # type: ignore[index]


def test_a_check_is_created_by_the_plugin_for_its_kind() -> None:
    made = make_tcp_check(Check(tcp_check=TcpCheck(port=1)))
    asked: list[Check] = []

    def make(check: Check) -> HealthCheck:
        asked.append(check)
        return made

    plugins = only(CheckPlugin("tcp", 1, make))
    check = Check(tcp_check=TcpCheck(port=8080))
    assert plugins.health_check(check) is made
    assert asked == [check]


def test_a_plugin_check_is_created_by_the_named_plugin() -> None:
    made = make_tcp_check(Check(tcp_check=TcpCheck(port=1)))
    plugins = only(CheckPlugin("banner", 1, lambda check: made))
    assert plugins.health_check(Check(plugin_check=PluginCheck(name="banner"))) is made
    with pytest.raises(ValueError, match="check baner not found; available: banner"):
        plugins.health_check(Check(plugin_check=PluginCheck(name="baner")))


@pytest.mark.parametrize(
    ("check", "reason"),
    [
        (Check(), "a check needs one of tcp_check"),
        (Check(command_check=CommandCheck(path="x")), "check command not found"),
    ],
)
def test_a_check_without_a_matching_plugin_is_rejected(check: Check, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        only(backend()).health_check(check)
