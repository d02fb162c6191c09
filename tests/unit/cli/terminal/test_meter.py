"""A progress line that is overwritten in place on a terminal."""

import io

import pytest

from diegod.cli.terminal.meter import Meter


@pytest.mark.parametrize(("is_terminal", "quiet"), [(True, False), (True, True), (False, False)])
def test_the_meter_is_shown_only_on_a_terminal_without_quiet(
    monkeypatch: pytest.MonkeyPatch, is_terminal: bool, quiet: bool
) -> None:
    written = io.StringIO()
    monkeypatch.setattr(written, "isatty", lambda: is_terminal)
    monkeypatch.setattr("sys.stderr", written)
    monkeypatch.setenv("COLUMNS", "8")
    monkeypatch.setenv("TERM", "xterm")
    with Meter(quiet=quiet) as meter:
        for line in ("10 of 20 MB", "9 of", "9 of"):
            meter.show(line)
    is_seen = is_terminal and not quiet
    assert ("9 of" in written.getvalue(), bool(written.getvalue())) == (is_seen, is_seen)
    assert "20 MB" not in written.getvalue()
