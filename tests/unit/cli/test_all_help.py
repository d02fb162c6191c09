"""Rules for the help of every command: summaries, option texts and examples."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

from diegod.cli.app import COMMANDS, app
from diegod.cli.terminal.groups import command_of
from diegod.cli.terminal.help import SCREEN_LINES, Group, parse_help
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.documents.files import read_schedule
from tests.unit.cli.conftest import Run
from tools.reference import commands as reference
from tools.reference import manual

SUMMARY_MAX = 60
EVERY = {context.command_path: context.command for context in reference.all_commands()}
EXAMPLES = {path: parse_help(command.help).examples for path, command in EVERY.items()}
MOST_USED = [
    *("run", "task run", "task schedule", "compose up", "apply", "exec", "cp", "ps", "logs"),
    *("lrp run", "lrp update", "lrp scale", "lrp rollback", "lrp ps"),
]


def test_every_summary_is_one_short_sentence() -> None:
    summaries = {path: command.get_short_help_str() for path, command in EVERY.items()}
    summaries |= {name: f"{summary}." for rows in COMMANDS.values() for name, _, summary in rows}
    assert {path: text for path, text in summaries.items() if not is_summary(text)} == {}


def is_summary(text: str) -> bool:
    is_complete = text.endswith(".") and not text.endswith("...")
    return is_complete and text[0].isupper() and len(text) <= SUMMARY_MAX


@pytest.mark.parametrize("path", [path for path in EVERY if isinstance(EVERY[path], Group)])
def test_a_group_lists_complete_summaries(
    path: str, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    listed = " ".join(run(*path.split()[1:], "--help").text.partition("\nCommands:\n")[2].split())
    for name, command in EVERY[path].commands.items():
        assert command.hidden or f"{name} {parse_help(command.help).summary}" in listed


def test_the_top_level_help_fits_in_80_columns(run: Run) -> None:
    assert [line for line in run("--help").text.splitlines() if len(line) > 80] == []


def test_every_argument_and_option_has_help() -> None:
    missing = [
        f"{path} {parameter.opts[-1]}"
        for path, command in EVERY.items()
        for parameter in command.params
        if not parameter.help and not parameter.hidden
    ]
    assert missing == []


def test_the_most_used_commands_have_examples() -> None:
    assert [name for name in MOST_USED if not EXAMPLES[f"diegod {name}"]] == []
    assert sum(map(bool, EXAMPLES.values())) >= 25


def test_no_examples_are_mistaken_for_a_description() -> None:
    paragraphs = {path: parse_help(command.help).paragraphs for path, command in EVERY.items()}
    assert [path for path in EVERY if "Examples:" in " ".join(paragraphs[path])] == []


def invocations(lines: tuple[str, ...]) -> Iterator[list[str]]:
    """Yield the arguments of each diegod command, without pipes and redirections."""
    for line in "\n".join(lines).replace("\\\n", " ").splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        words = shlex.split(line)
        assert "diegod" in words, f"not a diegod command: {line}"
        for start in (number + 1 for number, word in enumerate(words) if word == "diegod"):
            ends = (n for n in range(start, len(words)) if words[n] in ("|", "<", ">", "&&"))
            yield words[start : next(ends, None)]


def parse(arguments: list[str]) -> str:
    """Parse as the real command does, but run nothing. Return the path of the command."""
    command: Any = command_of(app)
    context = command.make_context("diegod", list(arguments))
    while isinstance(command, Group) and context._protected_args:
        name, command, rest = command.resolve_command(
            context, [*context._protected_args, *context.args]
        )
        context = command.make_context(name, rest, parent=context)
    return str(context.command_path)


@pytest.mark.parametrize("path", [path for path in EXAMPLES if EXAMPLES[path]])
@pytest.mark.usefixtures("home")
def test_every_example_parses(path: str) -> None:
    paths = [parse(arguments) for arguments in invocations(EXAMPLES[path])]
    assert any(f"{each} ".startswith(f"{path} ") for each in paths), "no example uses the command"


@pytest.mark.parametrize(
    "line", ["lrp run web --nope", "lrp scale", "lrp scale web many", "lrp nope", "nope"]
)
def test_a_wrong_example_does_not_parse(line: str) -> None:
    with pytest.raises(typer.TyperException):
        parse(line.split())


def test_the_man_page_shows_examples_as_code() -> None:
    comment, line = EXAMPLES["diegod ca issue"]
    assert f"Examples:\n.RS\n.nf\n{comment}\n{line}\n.fi\n.RE\n" in manual.page()


@pytest.mark.integration
def test_the_reference_names_an_alias_instead_of_repeating_its_commands() -> None:
    listed = reference.commands()
    assert "| `lrp`, `service` |" in listed
    assert "| `lrp run` |" in listed
    assert "`service run`" not in listed


def test_every_settings_file_option_reads_the_same_variable() -> None:
    variables = {
        (parameter.envvar or "", "--config" in parameter.opts)
        for command in EVERY.values()
        for parameter in command.params
    }
    assert {name for name, is_config in variables if is_config} <= {"", "DIEGOD_CONFIG"}
    assert [name for name, _ in variables if " " in name] == []


@pytest.mark.parametrize("path", ["diegod", *EVERY])
def test_the_short_help_fits_on_one_screen(
    path: str, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    result = run(*path.replace("NAME…", "nightly").split()[1:], "-h")
    assert result.status == 0
    assert len(result.text.splitlines()) <= SCREEN_LINES
    assert all(line in result.text for line in EXAMPLES.get(path, ()))


def test_the_first_screen_names_real_commands_and_no_duplicates(run: Run) -> None:
    rows = [line[2:20].strip() for line in run().text.splitlines() if line.startswith("  ")]
    assert {"push", "compose up", "run IMAGE"} <= set(rows)
    for name in (each for row in rows for each in row.split(", ")):
        assert run(*filter(str.islower, name.split()), "-h").status == 0


def test_common_options_exist() -> None:
    for path, command in EVERY.items():
        known = {name for each in command.params for name in each.opts}
        assert isinstance(command, Group) or set(command.layout.common) <= known, path


def test_the_long_help_has_every_option_in_groups(run: Run) -> None:
    text = run("lrp", "update", "--help").text
    assert [
        e.opts for e in EVERY["diegod lrp update"].params if e.opts[-1] not in text.lower()
    ] == []
    sections = text.split("\n\n")
    assert max(len(re.findall(r"^  -", each, re.MULTILINE)) for each in sections) <= 20


def test_no_option_has_a_unit_in_its_name_or_a_bare_number_as_its_amount() -> None:
    options = [(path, e) for path, command in EVERY.items() for e in command.params if not e.hidden]
    names = {name for _, each in options for name in each.opts}
    assert [name for name in names if re.search(r"-(s|ms|mb|days|hours)$", name)] == []
    amounts = [
        (path, each.opts)
        for path, each in options
        if re.search(r"timeout|interval|ttl|memory|size|deadline|window", each.opts[-1])
        and each.metavar not in ("DURATION", "SIZE")
    ]
    assert amounts == []


def test_the_spec_in_the_help_of_a_schedule_is_valid(tmp_path: Path) -> None:
    [spec] = re.findall(r"`(\{.*\})`", EVERY["diegod task schedule NAME…"].help)
    (tmp_path / "report.yaml").write_text(spec)
    schedule = read_schedule(str(tmp_path / "report.yaml"), "report")
    admitted(schedule)
    assert schedule.task.rootfs == "docker://acme/report:1"


def test_the_short_help_of_update_states_that_other_settings_are_retained(run: Run) -> None:
    assert b"Settings that you do not pass stay as they are" in run("lrp", "update", "-h").out
