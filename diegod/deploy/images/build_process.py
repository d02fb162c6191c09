"""Runs buildah or docker as a child process, masks secrets in its output, and stops it."""

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from subprocess import PIPE, STDOUT

from diegod.deploy.caller import Caller
from diegod.deploy.events import BuildOutput
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.world.async_programs import StartedProgram, running_program
from diegod.world.programs import ProgramTimeoutError, Silence

_LIMIT = Silence(3600.0)
_CHUNK_BYTES = 1 << 16
#: Shorter lines of a secret with several lines, such as "}", are not secret.
_MASKED_LINE_BYTES_MIN = 8


async def run_builder(
    caller: Caller, command: Sequence[str], secrets: Iterable[bytes] = ()
) -> None:
    """Report the output. Raises DeployError. A cancellation stops the process."""
    masked = sorted(_masked_texts(secrets), key=len, reverse=True)
    try:
        async with running_program(
            command,
            _LIMIT,
            stdout=PIPE,
            stderr=STDOUT,
            start_new_session=True,
            interrupts_first=True,
        ) as program:
            await _copy_output(caller, program, masked)
            status = await program.process.wait()
    except ProgramTimeoutError as error:
        raise DeployError(Reason.FAILED, str(error)) from None
    if status:
        name = f"{Path(command[0]).name} {command[1]}"
        raise DeployError(Reason.FAILED, f"{name} exited with status {status}")


def _masked_texts(secrets: Iterable[bytes]) -> Iterator[bytes]:
    for secret in secrets:
        lines = [line.strip() for line in secret.strip().splitlines()]
        yield from (x for x in lines if len(lines) == 1 or len(x) >= _MASKED_LINE_BYTES_MIN)


async def _copy_output(caller: Caller, program: StartedProgram, masked: Sequence[bytes]) -> None:
    """Reports complete lines, because a chunk can end inside a secret."""
    rest, output = b"", program.process.stdout
    assert output is not None
    while chunk := await output.read(_CHUNK_BYTES):
        program.note_progress()
        lines, newline, rest = (rest + chunk).rpartition(b"\n")
        _report(caller, lines + newline, masked)
    _report(caller, rest, masked)


def _report(caller: Caller, data: bytes, masked: Sequence[bytes]) -> None:
    for text in masked:
        data = data.replace(text, b"***")
    if data:
        caller.report(BuildOutput(data.decode(errors="replace"), is_local=True))
