"""The addresses of the members, and the requests between them."""

import json
import os
import socket
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache
from http.client import HTTPException, HTTPSConnection
from threading import Thread, local
from typing import Any

from diegod.database_tools.layout import MEMBER_KEY, MEMBERS, SECRETS, member_host
from diegod.database_tools.members.rules import MemberState
from diegod.database_tools.system import DatabaseToolError

#: Has the key and the certificate that all members share. No other certificate is accepted.
CERTIFICATE = f"{SECRETS}/{MEMBER_KEY}"
_STATE_PORT = 2381
_links = local()


def own_index() -> int:
    return int(os.environ["INSTANCE_INDEX"])


def other_indexes() -> list[int]:
    return [each for each in range(MEMBERS) if each != own_index()]


def host(index: int) -> str:
    return member_host(os.environ["DATABASE_NAME"], index)


def nearest_host(index: int) -> str:
    return "127.0.0.1" if index == own_index() else host(index)


@cache
def _tls() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=CERTIFICATE)
    context.load_cert_chain(CERTIFICATE)
    return context


def request(
    index: int, port: int, method: str, path: str, body: object = None, *, reuse: bool = False
) -> Any:
    """Return the JSON reply. Raises DatabaseToolError.

    With `reuse`, the connection stays open for this thread's next such request.
    """
    link = HTTPSConnection(nearest_host(index), port, timeout=3, context=_tls())
    if reuse:
        link = vars(_links).setdefault(f"{index}:{port}", link)
    try:
        link.request(method, path, None if body is None else json.dumps(body))
        reply = link.getresponse()
        if reply.status != 200:
            raise HTTPException(f"{reply.status} {reply.read(200).decode(errors='replace')}")
        return json.load(reply)
    except (OSError, HTTPException, ValueError) as error:
        reuse = False
        raise DatabaseToolError(f"{path} of member {index}: {error}") from None
    finally:
        if not reuse:
            link.close()


def start_server(port: int, reply: Callable[[], bytes]) -> None:
    """Send a reply to each client, in the background."""

    def answer(client: socket.socket) -> None:
        with suppress(OSError), client:
            client.settimeout(10)
            client.sendall(reply())

    def accept() -> None:
        with socket.create_server(("", port)) as server, ThreadPoolExecutor(4) as pool:
            while True:
                with suppress(OSError):
                    pool.submit(answer, server.accept()[0])

    Thread(target=accept, daemon=True).start()


def serve_state(state: Callable[[], MemberState]) -> None:
    """Send one word to each client, also while etcd has no majority."""
    start_server(_STATE_PORT, lambda: state().encode())


def other_states() -> list[MemberState]:
    return [state_of(each) for each in other_indexes()]


def state_of(index: int) -> MemberState:
    try:
        with socket.create_connection((host(index), _STATE_PORT), 2) as link:
            return MemberState(link.recv(32).decode())
    except (OSError, ValueError):
        return MemberState.UNREACHABLE
