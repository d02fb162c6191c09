"""Each log target, with a real receiver on this machine."""

import json
import logging
import socket
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import structlog

from diegod.config.load import load_settings
from diegod.telemetry import log_targets, logs
from diegod.telemetry.log_targets import JournalHandler, LokiHandler, handler_of
from tests.unit.http.server import answering


@pytest.fixture(autouse=True)
def _as_before() -> Iterator[None]:
    yield
    structlog.reset_defaults()


def say(handler: logging.Handler, *events: str) -> None:
    logs.configure("json", "info", handler, node="m1")
    for event in events:
        structlog.get_logger("test").warning(event, share="100 %s")
    structlog.get_logger("test").debug("not.asked.for")
    handler.close()


def event_of(line: str) -> object:
    return json.loads(line[line.index("{") :])["event"]


def test_each_role_logs_to_its_own_file_with_size_based_rotation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_targets, "FILE_BYTES", 1000)
    say(handler_of(f"file:{tmp_path}/log", "cell"), *(f"event.{number}" for number in range(200)))
    files = sorted((tmp_path / "log").iterdir())
    assert len(files) == log_targets.FILES_KEPT
    assert files[0].name == "cell.log"
    assert event_of(files[0].read_text().splitlines()[-1]) == "event.199"
    assert all(file.stat().st_size <= 1000 for file in files)


def test_logs_are_sent_to_syslog() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        receiver.settimeout(5)
        say(handler_of(f"syslog://127.0.0.1:{receiver.getsockname()[1]}", "brain"), "disk.short")
        line = receiver.recv(4096).decode()
    assert line.startswith("<28>diegod-brain: {")  # daemon, warning
    assert event_of(line) == "disk.short"


def test_logs_are_sent_to_journald(tmp_path: Path) -> None:
    path = str(tmp_path / "journal")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
        receiver.bind(path)
        receiver.settimeout(5)
        say(JournalHandler("bbs", path), "disk.short")
        fields = dict(line.split("=", 1) for line in receiver.recv(4096).decode().splitlines())
    assert event_of(fields["MESSAGE"]) == "disk.short"
    assert (fields["PRIORITY"], fields["SYSLOG_IDENTIFIER"]) == ("4", "diegod-bbs")


@pytest.mark.integration
def test_lines_are_resent_to_loki_after_a_failure() -> None:
    taken: list[tuple[str, dict[str, str], list[list[str]]]] = []
    refusals = [503]

    class Loki(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            status = refusals.pop() if refusals else 204
            if status == 204:
                taken.extend(
                    (self.path, each["stream"], each["values"]) for each in body["streams"]
                )
            self.send_response(status)
            self.end_headers()

        def log_message(self, *words: object) -> None:
            """Suppress the request log."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Loki) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        handler = handler_of(f"http://127.0.0.1:{server.server_port}", "cell")
        logs.configure("json", "info", handler, node="m1")
        structlog.get_logger("test").warning("first")
        waiting = threading.Event()
        while refusals:
            waiting.wait(0.05)
        structlog.get_logger("test").warning("second")
        handler.close()
        server.shutdown()
    ((path, stream, values),) = taken
    assert path == "/loki/api/v1/push"
    assert (stream["job"], stream["role"], stream["level"]) == ("diegod", "cell", "warning")
    assert [event_of(line) for _, line in values] == ["first", "second"]


@pytest.fixture
def silent_loki(monkeypatch: pytest.MonkeyPatch) -> Iterator[LokiHandler]:
    """A Loki handler that sends only when the test triggers it."""
    monkeypatch.setattr(log_targets, "_SENT_EVERY_S", 3600.0)
    monkeypatch.setattr(log_targets, "_LINES_KEPT", 3)
    handler = LokiHandler("http://127.0.0.1:1", "cell")
    yield handler
    handler._lines.clear()
    handler.close()


def _said(handler: LokiHandler, *texts: str) -> None:
    for text in texts:
        handler.emit(logging.LogRecord("a", logging.INFO, "", 0, text, None, None))


def test_the_oldest_lines_are_dropped_during_a_long_loki_outage(
    silent_loki: LokiHandler, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(lines: object) -> bool:
        _said(silent_loki, "4", "5", "6")
        return False

    monkeypatch.setattr(silent_loki, "_is_taken", refused)
    _said(silent_loki, "1", "2", "3")
    silent_loki._send()
    assert [text for _, _, text in silent_loki._lines] == ["4", "5", "6"]


@pytest.mark.parametrize(
    ("answer", "kept"),
    [
        (b"what is this\r\n", 1),
        (b"HTTP/1.1 429 Later\r\n\r\n", 1),
        (b"HTTP/1.1 400 Too Old\r\n\r\n", 0),
    ],
)
def test_an_unexpected_response_does_not_crash_the_loki_handler(
    silent_loki: LokiHandler, monkeypatch: pytest.MonkeyPatch, answer: bytes, kept: int
) -> None:
    with answering(answer) as server:
        monkeypatch.setattr(silent_loki, "_url", f"http://127.0.0.1:{server.port}/")
        _said(silent_loki, "1")
        silent_loki._send()
    assert len(server.requests) == 1
    assert len(silent_loki._lines) == kept


@pytest.mark.parametrize("target", ["journal", "file:log", "syslog:514", "ftp://x"])
def test_an_unknown_log_target_is_rejected(tmp_path: Path, target: str) -> None:
    file = tmp_path / "diegod.toml"
    file.write_text(f'[cluster]\nname="c"\n[node]\nid="n"\n[telemetry]\nlog_to = "{target}"\n')
    with pytest.raises(Exception, match=r"log_to: .* is not one of stderr, journald"):
        load_settings(file, {})
