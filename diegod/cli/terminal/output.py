"""Copies container logs to stdout and stderr, unchanged or with a label on each line."""

import sys
from collections.abc import Callable

from diegod.client import Logs
from diegod.v1.stream_pb2 import LogChunk


def write_stream(stream: int, data: bytes) -> None:
    target = sys.stderr if stream == LogChunk.STDERR else sys.stdout
    target.buffer.write(data)
    target.buffer.flush()


async def copy_output(logs: Logs, write: Callable[[int, bytes], None] = write_stream) -> None:
    """Copy each chunk unchanged. `write` receives its stream and its data."""
    is_told = False
    async for chunk in logs:
        if logs.has_gap and not is_told:
            is_told = True
            print("diegod: earlier log output has been deleted", file=sys.stderr, flush=True)
        write(chunk.stream, chunk.data)


async def copy_labelled(logs: Logs, label: str) -> None:
    """Whole lines behind a label, so that several containers can speak at once."""
    rest: dict[int, bytes] = dict.fromkeys(LogChunk.Stream.values(), b"")
    async for chunk in logs:
        lines = (rest[chunk.stream] + chunk.data).split(b"\n")
        rest[chunk.stream] = lines.pop()
        write_stream(chunk.stream, b"".join(_labelled(label, line) for line in lines))
    for stream, line in rest.items():
        if line:
            write_stream(stream, _labelled(label, line))


def _labelled(label: str, line: bytes) -> bytes:
    return label.encode() + b"  " + line + b"\n"
