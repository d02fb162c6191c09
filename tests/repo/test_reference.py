"""The manual's generated tables match the code."""

import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import fields
from typing import Any

import pytest

from diegod.config.schema import Settings
from diegod.models import limits
from diegod.models.lifecycle import task_lifecycle
from diegod.v1.record_pb2 import Task
from tools.reference import comments, lifecycle, markdown, pages


def page(name: str) -> str:
    return (pages.ROOT / "docs" / name).read_text(encoding="utf-8")


def row(name: str, begins: str, below: str = "") -> list[str]:
    """Return the cells of the only table row whose first cell is `begins`."""
    text = page(name).partition(f"# {below}\n")[2].partition("\n#")[0] if below else page(name)
    (found,) = [line for line in text.splitlines() if line.startswith(f"| {begins} |")]
    return [cell.strip() for cell in re.split(r"(?<!\\)\|", found)[1:-1]]


def test_the_generated_pages_are_up_to_date() -> None:
    """If this test fails, run `make reference`.

    It uses a separate process, because commands are listed in import order, which other tests
    affect.
    """
    ask = "from tools.reference import pages; print(*pages.outdated())"
    found = subprocess.run([sys.executable, "-c", ask], cwd=pages.ROOT, capture_output=True)
    assert (found.stdout, found.stderr) == (b"\n", b"")


def test_each_table_has_a_page() -> None:
    text = "".join(path.read_text(encoding="utf-8") for path in pages.ROOT.glob("docs/**/*.md"))
    assert [
        name for name in pages.TABLES if f"made by tools/reference: {name} -->" not in text
    ] == []


def test_regeneration_restores_a_missing_or_wrong_line() -> None:
    made = page("reference/limits.md")
    for broken in (made.replace("| 10,000 |", "| 9,999 |"), re.sub(r"\| Ports of .*\n", "", made)):
        assert broken != made
        assert pages.made_anew(broken) == made


def test_an_unknown_table_is_rejected() -> None:
    page = "<!-- made by tools/reference: nothing -->\n<!-- end of nothing -->"
    with pytest.raises(ValueError, match='unknown table "nothing"; available: spec of a task'):
        pages.made_anew(page)


def test_documented_defaults_and_bounds_match_the_admission_checks() -> None:
    _, _, default, allowed, meaning = row("reference/specs.md", "`min_healthy_ms`")
    assert (default, allowed) == ("`5000` (5 s)", "0–86400000 (1 day)")
    assert meaning == "How long a new instance must be healthy before its replacement is complete"
    assert row("reference/specs.md", "`interval_ms`", below="Check")[2] == (
        "`10000` (10 s); in `startup_checks` `500`"
    )


def test_a_default_that_admission_does_not_store_comes_from_the_comment() -> None:
    _, _, default, _, description = row("reference/specs.md", "`init`")
    assert default == "`true`"
    assert "default" not in description


def test_a_fraction_is_not_listed_as_a_string() -> None:
    assert row("reference/specs.md", "`requests_per_second`")[1] == "number"


def test_settings_have_their_default_and_choices() -> None:
    assert row("reference/settings.md", "`log_format`")[1:3] == ['`"json"`', "`json`, `console`"]
    assert row("reference/settings.md", "`lease_ttl_s`")[1:3] == ["`10`", "1–600 s"]


def test_every_setting_is_documented() -> None:
    named = re.findall(r"^### `\[([\w.]+)\]`$|^\| `(\w+)` \|", page("reference/settings.md"), re.M)
    shown, section = set(), ""
    for heading, key in named:
        section = heading or section
        shown.add(f"{section}.{key}")
    assert {each for each in _settings(Settings) if each not in shown} == set()


def _settings(section: Any, name: str = "") -> Iterator[str]:
    for each in fields(section):
        if "section" in each.metadata:
            yield from _settings(each.metadata["section"], f"{name}.{each.name}".lstrip("."))
        elif (name, each.name) != ("", "backends"):  # each backend has its own table
            yield f"{name}.{each.name}"


def test_every_reference_entry_has_a_description() -> None:
    silent = [
        f"{name}: {line}"
        for name in ("api", "specs", "settings", "limits", "exit-statuses")
        for line in page(f"reference/{name}.md").splitlines()
        if line.startswith("| `") and line.endswith("|  |") and "_check` |" not in line
    ]
    assert silent == []


def test_every_admission_limit_is_documented() -> None:
    numbers = {name for name in vars(limits) if name.endswith(("_MAX", "_MIN"))}
    silent = {name for name in numbers if f".{name}`" not in page("reference/limits.md")}
    assert silent == {"PORT_MIN", "PORT_MAX", "CPU_WEIGHT_MIN", "CPU_WEIGHT_MAX"}  # in the specs


def test_comments_above_and_after_a_constant_are_read() -> None:
    told = comments.constants("diegod.models.limits")
    assert told["PORTS_MAX"] == "ports of an LRP"
    assert told["DEFINITION_BYTES_MAX"].startswith("A whole definition.")
    assert (
        comments.constant("diegod.raftbbs.core.cluster.load_limits", "LoadLimits.queued_writes")[0]
        > 0
    )


@pytest.mark.parametrize(
    ("name", "value", "shown"),
    [
        ("retention_ms", 604_800_000, "`604800000` (7 days)"),
        ("stop_timeout_ms", 1500, "`1500`"),
        ("memory_mb", 128, "`128`"),
        ("execution_timeout_ms", 0, "`0`"),
        ("max_restarts", 200, "`200`"),
    ],
)
def test_numbers_are_shown_in_raw_and_human_readable_form(
    name: str, value: int, shown: str
) -> None:
    assert markdown.valued(name, value) == shown


def test_every_lifecycle_transition_is_a_step_in_the_diagram() -> None:
    drawn = list(lifecycle.steps(task_lifecycle.TRANSITIONS, Task.State))
    assert ("", "desire_task", "PENDING") in drawn
    assert ("PENDING", "reject_task", "COMPLETED") in drawn
    assert ("RESOLVING", "delete_task", "") in drawn
    assert len(drawn) == sum(len(ends) for ends in task_lifecycle.TRANSITIONS.values())
