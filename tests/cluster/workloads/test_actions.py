"""Trees of actions, setups and sidecars in containers and as plain processes."""

import json
import socket
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path
from tarfile import TarInfo
from tarfile import open as open_tar

import pytest

from tests.cluster import same_definitions
from tests.cluster.dev import Dev
from tests.cluster.waiting import until

pytestmark = pytest.mark.long


class Neighbour:
    """An HTTP server that serves an archive and stores uploads."""

    def __init__(self) -> None:
        self.received: dict[str, bytes] = {}
        self.keys: list[str] = []  # the keys that clients have sent
        self.refusals = 1  # uploads to reject before accepting one
        neighbour = self

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_: object) -> None: ...

            def do_GET(self) -> None:
                neighbour.keys.append(self.headers.get("X-Key", ""))
                archive = _archive({"word": b"fetched\n"})
                self.send_response(200)
                self.send_header("Content-Length", str(len(archive)))
                self.end_headers()
                self.wfile.write(archive)

            def do_PUT(self) -> None:
                content = self.rfile.read(int(self.headers["Content-Length"]))
                is_taken = neighbour.refusals == 0
                neighbour.keys.append(self.headers.get("X-Key", ""))
                if is_taken:
                    neighbour.received[self.path] = content
                else:
                    neighbour.refusals -= 1
                self.send_response(201 if is_taken else 503)
                self.end_headers()

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


@pytest.fixture
def closed_url() -> Iterator[str]:
    """A URL whose port is bound but not listening, so connections fail and no test reuses it."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}/"


def _archive(files: dict[str, bytes]) -> bytes:
    whole = BytesIO()
    with open_tar(fileobj=whole, mode="w:gz") as tar:
        for name, content in files.items():
            member = TarInfo(name)
            member.size, member.mode = len(content), 0o644
            tar.addfile(member, BytesIO(content))
    return whole.getvalue()


@pytest.fixture
def neighbour() -> Iterator[Neighbour]:
    neighbour = Neighbour()
    yield neighbour
    neighbour.server.shutdown()
    neighbour.server.server_close()


def _apply(dev: Dev, folder: Path, **document: object) -> None:
    file = folder / "spec.json"
    file.write_text(json.dumps({"rootfs": "preloaded:busybox", **document}))
    dev.run("apply", str(file)).succeeded()


def _sh(text: str) -> dict[str, object]:
    return {"run": {"path": "sh", "args": ["-c", text]}}


def test_a_task_downloads_processes_and_uploads_a_file(
    dev: Dev, neighbour: Neighbour, closed_url: str, tmp_path: Path
) -> None:
    folder = str(tmp_path / "data")  # a host path with the exec backend
    dev.run("secret", "set", "files", "key=-", given=b"hush\n").succeeded()
    secret = {"header": "X-Key", "name": "files", "key": "key", "prefix": "Key "}
    to = {"to": f"{neighbour.url}/r", "method": "PUT", "secret_headers": [secret]}
    actions = [
        {
            "download": {
                "from": f"{neighbour.url}/words.tgz",
                "to": folder,
                "secret_headers": [secret],
            }
        },
        {"try": {"action": {"download": {"from": closed_url, "to": folder}}}},
        {"parallel": {"actions": [_sh("echo one"), _sh("echo two")]}},
        {
            "timeout": {
                "timeout_ms": 30_000,
                "action": _sh(f"tr a-z A-Z <{folder}/word >{folder}/r"),
            }
        },
        {"upload": {"from": f"{folder}/r", **to}},
        _sh("echo sent"),
    ]
    _apply(dev, tmp_path, kind="task", task_guid="tree", action={"serial": {"actions": actions}})
    dev.run("task", "wait", "tree").succeeded()
    assert neighbour.received == {"/r": b"FETCHED\n"}
    assert neighbour.keys == ["Key hush"] * 3  # the first upload was rejected
    lines = dev.run("logs", "tree").succeeded().out.splitlines()
    assert sorted(lines[-3:-1]) == ["one", "two"]
    assert lines[-1] == "sent"


def test_sidecars_start_after_setup_and_their_exit_crashes_the_instance(
    dev: Dev, tmp_path: Path
) -> None:
    place = str(tmp_path / "place")
    wait = "while :; do sleep 0.1; done"
    _apply(
        dev,
        tmp_path,
        kind="lrp",
        process_guid="group",
        memory_mb=32,
        setup=_sh(f"mkdir -p {place}; echo ready >{place}/state"),
        action=_sh(f"cat {place}/state; {wait}"),
        sidecars=[
            {
                "name": "beside",
                "memory_mb": 16,
                "action": _sh(f"until [ -e {place}/end ]; do sleep 0.1; done"),
            }
        ],
    )
    dev.run("wait", "group", "--for", "healthy").succeeded()
    assert "48 MB" in dev.run("lrp", "show", "group").succeeded().out
    until("its output", lambda: "ready" in dev.run("logs", "group").succeeded().out)
    dev.run("exec", "group/0", "--", "touch", f"{place}/end").succeeded()

    def crash() -> str:
        return str(
            dev.run("lrp", "ps", "-o", "json", "group").succeeded().records[0]["crash_reason"]
        )

    assert "exited with status 1" in until("the crash", crash)
    dev.run("lrp", "rm", "group").succeeded()


def test_the_same_definitions_give_the_same_results_on_every_backend(
    dev: Dev, tmp_path: Path
) -> None:
    """plugins/docker/tests/test_dev.py covers a third backend."""

    def diegod(*words: str) -> tuple[int, str]:
        done = dev.run(*words)
        return done.status, done.out

    assert same_definitions.answers(diegod, tmp_path) == same_definitions.EXPECTED
