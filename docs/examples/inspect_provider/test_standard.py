"""Inspect's own checks for sandboxes, and an evaluation that uses its `bash_session` tool."""

import os

import inspect_ai
import pytest
from inspect_ai.dataset import Sample
from inspect_ai.scorer import includes
from inspect_ai.solver import solver
from inspect_ai.tool import bash_session
from inspect_ai.util._sandbox.self_check import *  # noqa: F403
from provider import DiegodSandbox

IMAGE = os.environ.get("SANDBOX_IMAGE", "python:3.13")


@pytest.fixture
async def sandbox_env():
    """Some checks expect an unreadable file, which root could read."""
    sandbox = await DiegodSandbox.create(IMAGE, user="nobody", workdir="/tmp")  # noqa: S108
    yield sandbox
    await sandbox.close()


@solver
def use_one_shell():
    async def solve(state, generate):
        for line in ("n=$(cat number)", "echo answer $((n * 2))"):
            state.output.completion = await bash_session()(action="type_submit", input=line)
        return state

    return solve


def test_an_evaluation_keeps_its_shell_between_calls(tmp_path):
    sample = Sample("Double the number.", target="answer 42", files={"number": "21"})
    task = inspect_ai.Task(
        [sample], solver=use_one_shell(), scorer=includes(), sandbox=("diegod", IMAGE)
    )
    [log] = inspect_ai.eval(task, model="mockllm/model", log_dir=str(tmp_path), display="none")
    assert log.error is None, log.error.traceback
    assert log.samples[0].scores["includes"].value == "C", log.samples[0].output.completion
