"""A converted command behaves as in a real shell, and its server receives the stop signal."""

import os
import signal
import subprocess
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.specs.apps.shell_commands import run_action

COMMANDS = (
    *("printenv A", "A=1 printenv A", "A='b c'", "export A=2", "cd /", "'cd' /", "pwd", "false"),
    *("echo 'a\\nb'", 'expr "${A:-x;y}"', "expr a#b", "expr a\\;b", "expr 'a && b'", "exit 3"),
    *("expr $(expr 1; true)", "expr `expr 2`", "(exit 4)", "{ expr 5; }", "! expr 6", "hash -r"),
    *("if true; then expr 7; fi", "expr 8 >&2", ">&2 expr 9", "expr \\\n 10", "set -e", "absent"),
    *("trap 'echo bye' EXIT", "f() { expr 11; }; f", "expr $#", "expr 12 | cat", "exec expr 13"),
)
SEPARATORS = ("; ", " && ", "&&", " || ", "\n", " # a; b\n")
SERVER = """#!/bin/sh
trap 'sleep 0.1; : >stopped; exit' TERM
echo ready
while :; do sleep 0.02; done
"""


def argv_of(command, **options):
    action = run_action(command, **options)
    return [action.path, *action.args]


def result_of(argv):
    done = subprocess.run(argv, capture_output=True, start_new_session=True, check=False)
    return done.returncode, done.stdout


@pytest.mark.integration
@given(
    st.lists(st.tuples(st.sampled_from(COMMANDS), st.sampled_from(SEPARATORS)), max_size=3),
    st.sampled_from(COMMANDS),
    st.sampled_from(("", ";", " # a")),
)
def test_a_converted_command_gives_the_same_result_as_sh(first, last, ending):
    command = "".join(map("".join, first)) + last + ending
    assert result_of(argv_of(command)) == result_of(["/bin/sh", "-c", command])


@pytest.mark.parametrize(
    "command",
    [
        *("source /dev/null && expr 1", "[[ a == a* ]] && expr 2", "expr 3 &>/dev/null"),
        *("set -o pipefail; false | cat", "A=abc; expr ${A/b/x}", "cat <(expr 4)", "echo a{b,c}"),
    ],
)
def test_bash_syntax_works(command):
    assert result_of(argv_of(command)) == result_of(["bash", "-c", command])


@pytest.mark.parametrize(
    "command",
    [
        *("cd . && A=1 ./server", "false || ./server", "./server & wait"),
        *("env A=1 /bin/sh -c './server; true'", "source /dev/null; ./server"),
    ],
)
def test_the_command_exits_after_its_server_has_stopped(tmp_path, command):
    (tmp_path / "server").write_text(SERVER)
    (tmp_path / "server").chmod(0o755)
    with subprocess.Popen(
        argv_of(command), cwd=tmp_path, stdout=subprocess.PIPE, start_new_session=True
    ) as process:
        try:
            assert process.stdout.readline() == b"ready\n"
            process.terminate()
            process.wait(30)
            assert (tmp_path / "stopped").exists()
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_an_attached_command_reads_its_input():
    assert subprocess.check_output(argv_of("cat | cat", is_attached=True), input=b"a") == b"a"


def test_a_simple_command_needs_no_shell():
    assert argv_of("/server --port=80", may_lack_shell=True) == ["/server", "--port=80"]
    assert argv_of("/server $PORT", may_lack_shell=True) == ["/bin/sh", "-c", "exec /server $PORT"]
    assert argv_of(" ") == [""]
