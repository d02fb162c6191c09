"""The process runner, with real processes."""

import asyncio
import sys
from pathlib import Path
from subprocess import PIPE

import pytest

from diegod.world.async_programs import run_program_async, running_program
from diegod.world.programs import ProgramTimeoutError, Silence, output_of, run_program

pytestmark = pytest.mark.integration

#: Transfers data for 1.5 s, and prints nothing.
BUSY = "for i in range(30): open('/dev/zero', 'rb').read(1 << 20); __import__('time').sleep(0.05)"
#: Sends keepalives forever.
IDLE = "while True: open('/dev/null', 'w').write('x'); __import__('time').sleep(0.1)"


@pytest.fixture(params=["blocking", "async"])
def run(request):
    if request.param == "blocking":
        return run_program
    return lambda *given, **options: asyncio.run(run_program_async(*given, **options))


def test_a_large_input_reaches_a_program_that_is_slow_to_read(run):
    result = run(["sh", "-c", "sleep 0.5; wc -c; echo why >&2; exit 3"], 60, given=b"x" * 3_000_000)
    assert (result.status, result.text.strip(), result.why) == (3, "3000000", "why")


def test_a_process_is_killed_with_its_children_on_timeout(run, tmp_path):
    script = f"sleep 600 & echo $! > {tmp_path}/pid; wait"
    with pytest.raises(ProgramTimeoutError, match=r"^sh did not finish within 1 s$"):
        run(["sh", "-c", script], 1, start_new_session=True)
    stat = Path(f"/proc/{(tmp_path / 'pid').read_text().strip()}/stat")
    result = run(["sh", "-c", f"while grep -qs '(sleep) [^Z]' {stat}; do sleep 0.01; done"], 30)
    assert result.status == 0


def test_an_idle_timeout_does_not_limit_the_total_duration(run):
    assert run([sys.executable, "-c", BUSY], Silence(1)).status == 0


def test_keepalives_are_not_progress(run):
    with pytest.raises(ProgramTimeoutError, match="made no progress for 1 s"):
        run([sys.executable, "-c", IDLE], Silence(1))


def test_a_cancelled_blocking_call_returns():
    with pytest.raises(ProgramTimeoutError):
        run_program(["sleep", "600"], 600, is_cancelled=lambda: True)


async def test_a_cancelled_program_may_clean_up(tmp_path):
    script = f"trap 'touch {tmp_path}/clean; exit' INT; echo; while :; do sleep 0.05; done"
    with pytest.raises(asyncio.CancelledError):  # noqa: PT012
        async with running_program(
            ["sh", "-c", script], 600, stdout=PIPE, interrupts_first=True
        ) as program:
            await program.process.stdout.readline()
            raise asyncio.CancelledError
    assert (tmp_path / "clean").exists()


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (["/no/such"], "cannot run such: "),
        (["sh", "-c", "echo one >&2; echo two >&2; exit 1"], "sh failed: one$"),
        (["false"], "false failed: exit status 1"),
    ],
)
def test_a_failure_names_the_program_and_the_cause(command, message):
    with pytest.raises(LookupError, match=message):
        output_of(command, LookupError)
