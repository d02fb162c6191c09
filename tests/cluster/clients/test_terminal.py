"""Commands that tests run through the fork server behave like those of a new interpreter."""

import subprocess

import pytest

from tests.cluster.terminal import PROGRAM, Terminal


@pytest.mark.parametrize(
    ("words", "given"),
    [
        (["version"], b""),
        (["taks"], b""),
        (["task", "ls"], b""),
        (["config", "check", "nowhere.toml"], b""),
        (["plan", "-"], b"kind: lrp\ninstances: many\n"),
    ],
)
def test_a_forked_command_gives_the_same_result_as_the_executable(
    terminal: Terminal, words: list[str], given: bytes
) -> None:
    ready = terminal.run(*words, given=given)
    started = subprocess.run(
        [str(PROGRAM), *words],
        cwd=terminal.home,
        env=terminal.environ,
        input=given,
        capture_output=True,
        check=False,
    )
    assert (ready.status, ready.stdout, ready.stderr) == (
        started.returncode,
        started.stdout,
        started.stderr,
    )
    assert ready.stdout + ready.stderr
