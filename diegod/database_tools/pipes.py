"""Streams bytes through processes, in bounded memory."""

import io
import os
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from tempfile import TemporaryFile
from threading import Thread
from typing import Any

from diegod.database_tools.system import DatabaseToolError, start_piped

CHUNK_BYTES = 256 * 1024
_LENGTH_BYTES = 4
_ERROR_BYTES_MAX = 4096


class ProcessFailedError(DatabaseToolError):
    """A process has exited with an error, although its input had none."""


class ChunkReader(io.RawIOBase):
    """Presents chunks as a file."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        rest = self._rest or memoryview(next(self._chunks, b""))
        size = min(len(buffer), len(rest))
        buffer[:size], self._rest = rest[:size], rest[size:]
        return size


def frame(chunk: bytes) -> bytes:
    """Encode a frame.

    An empty frame marks the end, so that a lost client is not mistaken for a short file.
    """
    return len(chunk).to_bytes(_LENGTH_BYTES) + chunk


def read_frames(descriptor: int) -> Iterator[bytes]:
    def read(size: int) -> Iterator[bytes]:
        while size:
            if not (chunk := os.read(descriptor, min(size, CHUNK_BYTES))):
                raise DatabaseToolError("the upload was interrupted")
            size -= len(chunk)
            yield chunk

    while size := int.from_bytes(b"".join(read(_LENGTH_BYTES))):
        yield from read(size)


def peek(chunks: Iterator[bytes], size: int) -> tuple[bytes, Iterator[bytes]]:
    """Return the first bytes, and the complete stream."""
    head = b""
    while len(head) < size and (chunk := next(chunks, None)) is not None:
        head += chunk
    return head[:size], chain([head], chunks)


def drain(chunks: Iterator[bytes]) -> None:
    """Read the rest, so that its checksum and its end are verified."""
    deque(chunks, maxlen=0)


def pipe_through(
    chunks: Iterator[bytes], *argv: str, merges_errors: bool = False
) -> Iterator[bytes]:
    """Yield a command's output. An error of its input kills it, and is raised here."""
    failures: list[BaseException] = []

    def feed() -> None:
        assert process.stdin
        with suppress(BrokenPipeError), process.stdin:
            try:
                for chunk in chunks:
                    process.stdin.write(chunk)
                    process.stdin.flush()
            except BrokenPipeError:
                return  # the exit status has the reason
            except BaseException as error:
                failures.append(error)
                process.kill()

    with TemporaryFile() as errors:
        process = start_piped(*argv, errors=None if merges_errors else errors)
        assert process.stdout
        feeder = Thread(target=feed, daemon=True)
        feeder.start()
        try:
            while chunk := os.read(process.stdout.fileno(), CHUNK_BYTES):
                yield chunk
            if not process.wait():
                feeder.join()
        finally:
            process.kill()
            process.wait()
            process.stdout.close()
        if failures:
            raise failures[0]
        if process.returncode:
            errors.seek(0)
            why = errors.read(_ERROR_BYTES_MAX).decode(errors="replace").strip()
            raise ProcessFailedError(why or f"{argv[0]} exited with status {process.returncode}")
    drain(chunks)


def in_database(name: str) -> tuple[str, str]:
    """Return the start of a client's command. As an argument, a name could be parsed as a URL."""
    return "env", f"PGDATABASE={name}"


class PsqlSession:
    """A connection that stays open between queries. An error closes it."""

    def __init__(self, database: str) -> None:
        self._process = start_piped(*in_database(database), "psql", "-XqAtw", "-vON_ERROR_STOP=1")

    def send(self, script: str) -> None:
        assert self._process.stdin
        with suppress(BrokenPipeError):  # `receive` reports the reason
            os.write(self._process.stdin.fileno(), f"{script};\n\\echo -- done\n".encode())

    def receive(self) -> str:
        assert self._process.stdout
        output = ""
        for line in self._process.stdout:
            if line == b"-- done\n":
                return output.strip()
            output += line.decode(errors="replace")
        raise DatabaseToolError(output.strip() or "the connection to the server was lost")

    def query(self, script: str) -> str:
        self.send(script)
        return self.receive()

    def close(self) -> None:
        with self._process:
            self._process.kill()
