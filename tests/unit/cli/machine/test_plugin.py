"""`diegod plugin ls`, and the parsing of plugin settings on the command line."""

import json

from diegod.cli.machine.plugin import _settings
from diegod.plugins.registry import KINDS
from tests.unit.cli.conftest import Run


def test_plugins_are_listed_with_their_state(run: Run) -> None:
    rows = [json.loads(line) for line in run("plugin", "ls", "-o", "json").text.splitlines()]
    by_name = {(row["kind"], row["name"]): row for row in rows}
    assert by_name["backend", "exec"]["state"] == "ready"
    assert by_name["strategy", "spread"]["distribution"] == "diegod"


def test_plugin_settings_are_parsed_as_json_or_text_and_can_be_nested() -> None:
    given = ["network=nat", "timeout_s=5", "preloaded.nano=C:\\nano", "preloaded.core=C:\\core"]
    assert _settings(given) == {
        "network": "nat",
        "timeout_s": 5,
        "preloaded": {"nano": "C:\\nano", "core": "C:\\core"},
    }


def test_a_setting_without_a_value_is_rejected(run: Run) -> None:
    done = run("plugin", "check", "exec", "--setting", "preloaded")
    assert "--setting preloaded: expected KEY=VALUE" in done.err


def test_the_help_of_new_lists_every_kind(run: Run) -> None:
    text = "".join(run("plugin", "new", "--help").out.decode().split())
    assert [each for each in KINDS.values() if each not in text] == []
