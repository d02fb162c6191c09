"""Runs a command on a pseudoterminal, where it can ask questions."""

import os
import pty
import subprocess
from contextlib import contextmanager, suppress

from tests.cluster.terminal import PROGRAM
from tests.cluster.waiting import until


@contextmanager
def on_a_terminal(user, *arguments, wait_s=15):
    """Yield the process, a function that types, and one that waits for output."""
    ours, theirs = pty.openpty()
    os.set_blocking(ours, False)
    streams, seen = dict.fromkeys(("stdin", "stdout", "stderr"), theirs), bytearray()

    def has(text):
        with suppress(BlockingIOError):
            seen.extend(os.read(ours, 65536))
        return text.encode() in seen

    process = subprocess.Popen([PROGRAM, *arguments], env=user.environ, cwd=user.home, **streams)
    try:
        yield process, lambda keys: os.write(ours, keys), lambda t: until(t, lambda: has(t), wait_s)
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)
