"""The plugin loads on every platform, but can be used only on Windows."""

import sys
import tomllib
from pathlib import Path

import diegod_windows_hcs.plugin
import pytest
from diegod_windows_hcs.settings import SCHEMA, HcsSettings

from diegod.contracts.backend import BackendError, Owner
from diegod.plugins import PluginState, load_plugins


def test_plugin_is_listed_everywhere_but_ready_only_on_windows() -> None:
    (entry,) = load_plugins([diegod_windows_hcs.plugin], load_entry_points=False).entries
    assert (entry.kind, entry.name) == ("backend", "windows_hcs")
    if sys.platform == "win32":
        assert entry.state is PluginState.READY
    else:
        assert entry.state is PluginState.UNAVAILABLE
        assert entry.reason == f"requires win32, not {sys.platform}"


def test_creating_the_backend_on_another_platform_fails(tmp_path: Path) -> None:
    record = load_plugins([diegod_windows_hcs.plugin], load_entry_points=False)
    if sys.platform != "win32":
        with pytest.raises(BackendError, match="requires Windows: use runc"):
            record.backends["windows_hcs"].factory(Owner("cluster", "cell"), tmp_path, {})


def test_entry_point_is_declared_in_pyproject() -> None:
    about = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())
    assert about["project"]["entry-points"] == {
        "diegod": {"windows_hcs": diegod_windows_hcs.plugin.__name__}
    }


def test_settings_are_parsed_and_match_the_schema() -> None:
    assert HcsSettings.parse({}) == HcsSettings()
    given = {"preloaded": {"nano": "C:\\nano"}, "network": "diegod", "timeout_s": 5}
    assert HcsSettings.parse(given) == HcsSettings({"nano": "C:\\nano"}, "diegod", 5.0)
    assert isinstance(SCHEMA["properties"], dict)
    assert {*given} == {*SCHEMA["properties"]}


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"networks": "nat"}, "unknown setting backends.windows_hcs.networks"),
        ({"preloaded": ["x"]}, "preloaded must map names to directories"),
        ({"network": ""}, "network must be the name"),
        ({"timeout_s": 0}, "timeout_s must be a number above 0"),
        ({"timeout_s": True}, "timeout_s must be a number above 0"),
    ],
)
def test_error_for_an_invalid_setting_names_the_setting(
    settings: dict[str, object], message: str
) -> None:
    with pytest.raises(BackendError, match=message):
        HcsSettings.parse(settings)
