"""The line server reassembles requests, and a client that does not read blocks no others."""

import json
import selectors
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.cellruntime.process_backend.line_server import (
    AgentConnection,
    LineServer,
    Reply,
    Request,
)


class Echo:
    """An echo server that the test drives manually."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.selector = selectors.DefaultSelector()
        self.gone: list[AgentConnection] = []
        self.deferred: list[Reply] = []
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(str(path))
        listener.listen()
        self.server = LineServer(self.selector, listener, self.answer, self.gone.append)

    def answer(self, client: AgentConnection, request: Request) -> None:
        if request.get("later"):
            self.deferred.append(client.reply_to(request))
        else:
            client.reply_to(request)(said=request["say"] * request.get("times", 1))

    def run_ready(self) -> None:
        while ready := self.selector.select(0.05):
            for key, events in ready:
                key.data(events)

    def dial(self) -> socket.socket:
        client = socket.socket(socket.AF_UNIX)
        client.settimeout(5)
        client.connect(str(self.path))
        return client


@pytest.fixture
def echo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Echo]:
    monkeypatch.chdir(tmp_path)
    server = Echo(Path("sock"))
    yield server
    for key in list(server.selector.get_map().values()):
        key.fileobj.close()  # type: ignore[union-attr]
    server.selector.close()


def test_split_and_batched_requests_are_parsed(echo: Echo) -> None:
    with echo.dial() as client:
        client.sendall(b'{"id": 1, "say"')
        echo.run_ready()
        client.sendall(b': "a"}\n{"id": 2, "say": "b"}\n')
        echo.run_ready()
        answers = [json.loads(line) for line in client.recv(4096).splitlines()]
    assert answers == [{"id": 1, "said": "a"}, {"id": 2, "said": "b"}]


@pytest.mark.integration
def test_client_that_does_not_read_does_not_block_others(echo: Echo) -> None:
    with echo.dial() as lazy, echo.dial() as quick:
        lazy.sendall(b'{"id": 1, "say": "x", "times": 3000000}\n')
        echo.run_ready()
        quick.sendall(b'{"id": 1, "say": "y"}\n')
        echo.run_ready()
        assert json.loads(quick.recv(4096)) == {"id": 1, "said": "y"}
        received = b""
        while not received.endswith(b"\n"):
            received += lazy.recv(65536)
            echo.run_ready()
        assert len(json.loads(received)["said"]) == 3000000


def test_reply_to_a_disconnected_client_is_dropped(echo: Echo) -> None:
    with echo.dial() as client:
        client.sendall(b'{"id": 1, "later": true}\n')
        echo.run_ready()
    echo.run_ready()
    assert len(echo.gone) == 1
    assert echo.server.clients == []
    echo.deferred[0](said="too late")
    echo.run_ready()
