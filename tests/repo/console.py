"""Runs the `console` blocks of a documentation page, and compares their output with the page.

Every such block needs a directive in an HTML comment above it:

    <!-- run -->               run each `$` line; the lines after it are its expected output
    <!-- run: root -->         the same, but only where root tests can run
    <!-- run: background -->   run one command (`diegod dev`) until the end of the page, then send
                               it Ctrl-C; the block must match the start of its output
    <!-- not run: it takes an hour -->

    <!-- run: installed -->    without the clone (tests/cluster/clients/test_wheels.py)

A `python` block below `<!-- file: PATH -->` is written to that file when the page reaches it.

`run: root background` combines both options. In expected output, `...` matches any text. Output is
stdout and stderr as a terminal shows them. The exit status must be 0; to expect another, write `$
diegod …; echo $?`. The blocks of a page share one working directory, which is also HOME and is
initially empty.
"""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tools.leaks import RUN_VARIABLE

COMMAND_S = 120.0
ENDING_S = 30.0

_BLOCK = re.compile(
    r"(?:^[ \t]*<!--[ \t]*(?P<order>(?:(?:not )?run|file)\b[^\n]*?)[ \t]*-->[ \t]*\n\s*)?"
    r"^(?P<indent>[ \t]*)```(?(order)(?:console|python)|console)"
    r"[ \t]*\n(?P<body>.*?)^(?P=indent)```",
    re.MULTILINE | re.DOTALL,
)


@dataclass(frozen=True)
class Block:
    """A `console` block. `order` is the directive above it, or None if there is none."""

    line: int
    order: str | None
    body: str

    @property
    def is_run(self) -> bool:
        return self.order is not None and self.order.split(":")[0].strip() in ("run", "file")

    @property
    def file(self) -> str:
        """The path to which the body is written, or "" if the body has commands."""
        kind, _, path = (self.order or "").partition(":")
        return path.strip() if kind == "file" else ""

    def has(self, word: str) -> bool:
        return self.is_run and word in (self.order or "").partition(":")[2].split()

    def commands(self) -> list[tuple[str, str]]:
        """Return each command with its expected output. A trailing backslash continues a line."""
        parts = re.split(r"^\$ ", self.body, flags=re.MULTILINE)[1:]
        matches = (re.match(r"((?:[^\n]*\\\n)*[^\n]*)\n?(.*)", part, re.DOTALL) for part in parts)
        return [(match[1], match[2]) for match in matches if match]


class PageError(AssertionError):
    """A block's commands did not behave as the page shows."""


def blocks(page: str) -> list[Block]:
    return [
        Block(page.count("\n", 0, match.start("body")) + 1, match["order"], _body(match))
        for match in _BLOCK.finditer(page)
    ]


def _body(match: re.Match[str]) -> str:
    return re.sub(rf"^{match['indent']}", "", match["body"], flags=re.MULTILINE)


def matches(expected: str, shown: str) -> bool:
    """Whether `shown` matches the expected output, in which `...` matches any text."""
    pieces = (re.escape(piece) for piece in expected.strip().split("..."))
    return re.fullmatch(".*".join(pieces), shown.strip(), re.DOTALL) is not None


@contextlib.contextmanager
def page_folder(path: str) -> Iterator[dict[str, str]]:
    """Yield the environment for a page's commands: an empty HOME, and `path` first in PATH."""
    with tempfile.TemporaryDirectory(prefix="diegod-page-") as home:
        path = f"{path}:{os.environ['PATH']}"
        yield _kept(os.environ) | {
            "HOME": home,
            "PWD": home,
            "PATH": path,
            "NO_COLOR": "1",
            "TERM": "dumb",
        }


def _kept(environment: Mapping[str, str]) -> dict[str, str]:
    """Drop the variables that a reader would not have set, except the leak check's marker."""
    ours = ("DIEGOD_", "XDG_", "PYTHONUNBUFFERED")
    return {k: v for k, v in environment.items() if k == RUN_VARIABLE or not k.startswith(ours)}


def run_page(page: list[Block], path: str) -> None:
    """Run the blocks in order, and raise `PageError` at the first that differs from the page."""
    with page_folder(path) as environment, contextlib.ExitStack() as background:
        for block in page:
            if block.file:
                Path(environment["HOME"], block.file).write_text(block.body, encoding="utf-8")
                continue
            for command, expected in block.commands():
                if block.has("background"):
                    background.enter_context(_going_on(command, expected, environment, block.line))
                else:
                    _run(command, expected, environment, block.line)


def _run(command: str, expected: str, environment: dict[str, str], line: int) -> None:
    done = subprocess.run(
        ["sh", "-c", command],
        cwd=environment["HOME"],
        env=environment,
        text=True,
        check=False,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=COMMAND_S,
    )
    if done.returncode != 0 or not matches(expected, done.stdout):
        raise PageError(_difference(command, expected, done.stdout, line, done.returncode))


@contextlib.contextmanager
def _going_on(
    command: str, expected: str, environment: dict[str, str], line: int
) -> Iterator[None]:
    shown = Path(environment["HOME"]).with_suffix(".out")
    with shown.open("wb") as output:
        process = subprocess.Popen(
            ["sh", "-c", f"exec {command}"],
            cwd=environment["HOME"],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
    try:
        _await_output(process, expected, shown, command, line)
        yield
    finally:
        _interrupt(process, command)
        shown.unlink()


def _await_output(
    process: subprocess.Popen[bytes], expected: str, shown: Path, command: str, line: int
) -> None:
    give_up = time.monotonic() + COMMAND_S
    while not matches(expected.rstrip() + "...", shown.read_text(errors="replace")):
        if process.poll() is not None or time.monotonic() > give_up:
            text = shown.read_text(errors="replace")
            raise PageError(_difference(command, expected, text, line, process.returncode))
        time.sleep(0.05)


def _interrupt(process: subprocess.Popen[bytes], command: str) -> None:
    """Send Ctrl-C, and kill the process group if the process does not exit in time."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGINT)
    try:
        process.wait(ENDING_S)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        raise PageError(f"still there {ENDING_S:.0f} s after Ctrl-C: {command}") from None


def _difference(command: str, expected: str, shown: str, line: int, status: int | None) -> str:
    return (
        f"line {line}: $ {command}\n--- the page says\n{expected}"
        f"--- it was (status {status})\n{shown}"
    )
