"""Progress lines, as tmux renders them."""

import shutil
import subprocess
import sys

import pytest

from tests.cluster.waiting import until

SCRIPT = """
import sys
from diegod.cli.terminal.session import Session

session, names = Session(), [f"service{n}" for n in range(int(sys.argv[1]))]
for name in names:
    session.status(name, "is starting " + "長" * 60)
session.say("a warning")
for name in names:
    session.status(name, "is starting: 1 of 2\\x1b[2J")
    session.status(name, "is running", is_over=True)
session.say("the end")
input()
"""


INTERRUPTED = """
import sys
from diegod.cli.terminal.session import Session

session = Session()
with session.meter as meter:
    for line in ("長" * 60, "9 of 20 MB"):
        meter.show(line)
session.status("web", "is starting")
session.say("[bold]a warning")
print("the end", file=sys.stderr)
input()
"""
needs_tmux = pytest.mark.skipif(not shutil.which("tmux"), reason="needs tmux")


def final_screen(tmp_path, *script):
    """Return the lines of the screen and its history. The cursor must be visible."""

    def tmux(*words):
        command = ["tmux", "-u", "-f", "/dev/null", "-S", str(tmp_path / "s"), *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def screen():
        text = tmux("capture-pane", "-p", "-S", "-").rstrip()
        return [line.split("  (")[0] for line in text.splitlines()] * ("the end" in text)

    program = ["env", "-u", "CI", "-u", "COLUMNS", "-u", "LINES", sys.executable, "-c", *script]
    tmux("new-session", "-d", "-x", "60", "-y", "12", *program)
    try:
        lines = until("the program has finished", screen, 60)
        assert tmux("display-message", "-p", "#{cursor_flag}") == "1\n"
    finally:
        tmux("kill-server")
    return lines


@needs_tmux
@pytest.mark.parametrize("count", [3, 30])
def test_each_service_has_one_line_even_on_a_small_screen(tmp_path, count):
    running = [f" ✔ service{n} is running" for n in range(count)]
    assert final_screen(tmp_path, SCRIPT, str(count)) == ["a warning", *running, "the end"]


@needs_tmux
def test_the_meter_is_erased_and_an_error_follows_unfinished_lines(tmp_path):
    assert final_screen(tmp_path, INTERRUPTED) == [
        "[bold]a warning",
        " … web is starting",
        "the end",
    ]


def test_rich_is_not_imported_without_a_terminal():
    check = "from diegod.cli.terminal.render import TextTable; TextTable(['A'], [['b']]).print()"
    script = f"{INTERRUPTED}\n{check}\nassert 'rich' not in sys.modules"
    subprocess.run([sys.executable, "-c", script], input=b"\n", capture_output=True, check=True)
