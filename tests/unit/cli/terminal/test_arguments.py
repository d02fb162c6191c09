"""Durations, the arguments of a container's command, and options where a name is expected."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from diegod.cli.app import app
from diegod.cli.terminal.groups import command_of


def parsed(line):
    """Return the values of a command's parameters, without running it."""
    command, words = command_of(app), line.split()
    while hasattr(command, "list_commands"):
        command = command.get_command(None, words.pop(0))
    return command.make_context("diegod", words).params


@pytest.mark.parametrize(
    ("line", "same"),
    [
        ("ps --request-timeout 2.5s", "ps --request-timeout 2500ms"),
        ("wait web --timeout=90s", "wait web --timeout 1m30s"),
        ("ca issue user ann --valid-for 14d", "ca issue user ann --valid-for 2w"),
        ("debug bundle --since 48h", "debug bundle --since 2d"),
        ("compose up --wait-timeout 120", "compose up --wait-timeout 2m"),
    ],
)
def test_a_duration_has_the_same_value_in_each_unit(line, same):
    assert parsed(line) == parsed(same) != parsed(line.partition(" --")[0])


def test_the_arguments_of_the_container_command_are_not_rewritten():
    for line in ("task run echo", "lrp run web echo", "lrp run web -- echo"):
        words = ("echo", "--timeout", "5", "-d", "-x")
        assert parsed(f"{line} {' '.join(words[1:])}")["command"] == words


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("ps --request-timeout 5", "Add a unit, as in 5s"),
        ("ps --request-timeout 5x", "Use 30s, 5m or 1h30m"),
        ("ps --request-timeout 0", "the minimum is 100ms"),
        ("ps --request-timeout nan", "is not a duration"),
        ("cell drain a --deadline -1", "is not a duration"),
        ("ca import --valid-for 3651d", "the maximum is 3650d"),
        ("task run -d --image alpine:3 sleep 5", "use --detach"),
        ("lrp run web -d --port 80", "use --detach"),
        ("exec -d web ls", "use --detach"),
        ("push --name -q", "--name needs a value (APP)"),
        ("ps -qd -x", "-d needs a value (DOMAIN)"),
        ("lrp run web --image", "requires an argument"),
        ("lrp rm -f web", "Did you mean --yes?"),
        ("service logs web", "Use diegod logs NAME"),
        ("volume create a --size-mb 1", "Possible options: --size"),
        ("ps --format json", "Did you mean --output?"),
    ],
)
def test_a_usage_error_suggests_a_fix(line, hint, cluster, run):
    result = run(*line.split())
    assert (result.status in (2, 125), cluster.requests) == (True, [])
    assert hint in result.err


def test_a_value_other_than_a_name_may_start_with_a_dash():
    found = parsed("lrp update web --oom-score-adj -5 --annotation --detach --domain=-x")
    assert (found["oom_score_adj"], found["annotation"], found["domain"]) == (-5, "--detach", "-x")


WORDS = [
    "-d",
    "--",
    "-",
    "-qd",
    "--timeout",
    "--timeout=",
    "--request-timeout=1s",
    "inf",
    "9" * 30,
    "web",
    "",
]


@pytest.mark.integration
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=60)
@given(
    st.sampled_from(["lrp update", "wait", "exec"]), st.lists(st.sampled_from(WORDS), max_size=4)
)
def test_no_command_line_causes_an_internal_error(run, command, words):
    assert "internal error" not in run(*command.split(), *words).err
