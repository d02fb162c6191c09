"""One real server for each cause of a connection failure, and the message that it produces."""

import asyncio
import contextlib
import re
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass

import grpc
import pytest

from diegod.security.authority import Authority, create_authority, issue
from diegod.security.credentials import Identity, channel_credentials, load_identity
from diegod.security.diagnosis import Diagnosis, Kind, diagnose
from diegod.security.errors import SecurityError
from diegod.security.identity import Role
from tests.unit.security import certificates
from tests.unit.security.certificates import CLIENT, HOUR_S, LOOPBACK, Pair, uri
from tests.unit.security.echo import call, serving

NOW = time.time()
BBS_URI = uri("spiffe://prod/bbs/bbs-1")
FORM = re.compile(r"[^\n]+ \([^\n]+\)\. [^\n]+")


@dataclass(frozen=True)
class Scene:
    """The user alice of the cluster prod, and that cluster's CA."""

    authority: Authority
    alice: Identity

    @property
    def forger(self) -> certificates.CarelessAuthority:
        """The cluster's CA, without any validation of what it signs."""
        return certificates.CarelessAuthority(self.authority.certificate, self.authority.key)

    def server(self, pair: Pair, client_ca_pem: bytes = b"") -> grpc.ServerCredentials:
        return grpc.ssl_server_credentials(
            [(pair.key_pem, pair.certificate_pem)],
            client_ca_pem or self.authority.certificate_pem,
            require_client_auth=True,
        )


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Scene:
    folder = tmp_path_factory.mktemp("scene")
    authority = create_authority("prod", folder / "ca", NOW)
    issue(authority, Role.USER, "alice", [], folder / "alice", NOW)
    return Scene(authority, load_identity(folder / "alice", Role.USER, NOW, "prod"))


Serve = Callable[[Scene], AbstractAsyncContextManager[str]]


def at(port: int, host: str = "127.0.0.1") -> str:
    return f"{host}:{port}"


@asynccontextmanager
async def good(scene: Scene) -> AsyncIterator[str]:
    async with serving(scene.server(scene.forger.sign([BBS_URI, *LOOPBACK], NOW))) as port:
        yield at(port)


@asynccontextmanager
async def rejects_client(scene: Scene) -> AsyncIterator[str]:
    """Run a server that has a trusted certificate, but does not trust the client's CA."""
    other_ca = certificates.careless_authority(NOW).certificate_pem
    pair = scene.forger.sign([BBS_URI, *LOOPBACK], NOW)
    async with serving(scene.server(pair, client_ca_pem=other_ca)) as port:
        yield at(port)


@asynccontextmanager
async def other_host_name(scene: Scene) -> AsyncIterator[str]:
    names = [BBS_URI, certificates.dns("bbs-1.example.com"), certificates.ip("10.0.0.11")]
    async with serving(scene.server(scene.forger.sign(names, NOW))) as port:
        yield at(port, "localhost")


@asynccontextmanager
async def other_ip_address(scene: Scene) -> AsyncIterator[str]:
    names = [BBS_URI, certificates.dns("localhost")]
    async with serving(scene.server(scene.forger.sign(names, NOW))) as port:
        yield at(port)


@asynccontextmanager
async def of_another_ca(scene: Scene) -> AsyncIterator[str]:
    pair = certificates.careless_authority(NOW).sign([BBS_URI, *LOOPBACK], NOW)
    async with serving(scene.server(pair)) as port:
        yield at(port)


@asynccontextmanager
async def nameless(scene: Scene) -> AsyncIterator[str]:
    """Run an unrelated TLS server, whose certificate has no principal."""
    pair = certificates.careless_authority(NOW).sign(LOOPBACK, NOW)
    async with serving(scene.server(pair)) as port:
        yield at(port)


@asynccontextmanager
async def staging(scene: Scene) -> AsyncIterator[str]:
    names = [uri("spiffe://staging/bbs/bbs-1"), *LOOPBACK]
    pair = certificates.careless_authority(NOW).sign(names, NOW)
    async with serving(scene.server(pair)) as port:
        yield at(port)


@asynccontextmanager
async def staging_of_our_ca(scene: Scene) -> AsyncIterator[str]:
    names = [uri("spiffe://staging/bbs/bbs-1"), *LOOPBACK]
    async with serving(scene.server(scene.forger.sign(names, NOW))) as port:
        yield at(port)


@asynccontextmanager
async def a_cell(scene: Scene) -> AsyncIterator[str]:
    names = [uri("spiffe://prod/cell/cell-1"), *LOOPBACK]
    async with serving(scene.server(scene.forger.sign(names, NOW))) as port:
        yield at(port)


@asynccontextmanager
async def a_user(scene: Scene) -> AsyncIterator[str]:
    names = [uri("spiffe://prod/user/eve"), *LOOPBACK]
    async with serving(scene.server(scene.forger.sign(names, NOW, purposes=[CLIENT]))) as port:
        yield at(port)


def dated(start_s: float, end_s: float) -> Serve:
    @asynccontextmanager
    async def serve(scene: Scene) -> AsyncIterator[str]:
        pair = scene.forger.sign([BBS_URI, *LOOPBACK], NOW, valid_s=(start_s, end_s))
        async with serving(scene.server(pair)) as port:
            yield at(port)

    return serve


@asynccontextmanager
async def plaintext(_: Scene) -> AsyncIterator[str]:
    async with serving(None) as port:
        yield at(port)


@asynccontextmanager
async def a_banner(_: Scene) -> AsyncIterator[str]:
    """Run a server that sends a banner like SSH, and disconnects after the first byte."""

    async def greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"SSH-2.0-OpenSSH_9.2\r\n")
        await reader.read(1)
        writer.close()

    server = await asyncio.start_server(greet, "127.0.0.1", 0)
    async with server:
        yield at(server.sockets[0].getsockname()[1])


@asynccontextmanager
async def not_listening(_: Scene) -> AsyncIterator[str]:
    with socket.socket() as bound:  # bound to reserve the port, but not listening
        bound.bind(("127.0.0.1", 0))
        yield at(bound.getsockname()[1])


@asynccontextmanager
async def silent(_: Scene) -> AsyncIterator[str]:
    """Imitate a hung process: the kernel accepts the connection, but nothing reads from it."""
    with socket.socket() as listening:
        listening.bind(("127.0.0.1", 0))
        listening.listen(8)
        yield at(listening.getsockname()[1])


@asynccontextmanager
async def full_backlog(_: Scene) -> AsyncIterator[str]:
    """Imitate a firewall: the backlog is full, so the kernel drops new connections."""
    with contextlib.ExitStack() as sockets:
        listening = sockets.enter_context(socket.socket())
        listening.bind(("127.0.0.1", 0))
        listening.listen(0)
        for _attempt in range(3):
            waiting = sockets.enter_context(socket.socket())
            waiting.setblocking(False)
            waiting.connect_ex(listening.getsockname())
        yield at(listening.getsockname()[1])


@asynccontextmanager
async def unreachable(_: Scene) -> AsyncIterator[str]:
    yield "224.0.0.1:8889"  # a multicast address, which TCP can never connect to


@dataclass(frozen=True)
class Case:
    serve: Serve
    kind: Kind
    line: str


CASES = [
    Case(good, Kind.WORKS, r"accepts your certificate \(it is bbs/bbs-1, you are user/alice\)"),
    Case(not_listening, Kind.NOTHING_LISTENS, r"^no answer from [\d.:]+ \(connection refused\)"),
    Case(full_backlog, Kind.TIMED_OUT, r"^no answer from [\d.:]+ \(timed out after 0\.5 s\)"),
    Case(silent, Kind.TIMED_OUT, r"^no answer from [\d.:]+ \(connected, but no data for 0\.5 s\)"),
    Case(unreachable, Kind.UNREACHABLE, r"^cannot reach 224\.0\.0\.1:8889 \(.*unreachable"),
    Case(plaintext, Kind.NOT_TLS, r"does not use TLS"),
    Case(a_banner, Kind.NOT_TLS, r"does not use TLS"),
    Case(
        rejects_client, Kind.REFUSED, r"rejected your certificate .*user\.crt \(it completed the h"
    ),
    Case(
        other_host_name,
        Kind.OTHER_HOST,
        r"^bbs/bbs-1's certificate is for bbs-1\.example\.com, 10\.0\.0\.11, not for \"localhost\"",
    ),
    Case(other_ip_address, Kind.OTHER_HOST, r"is for localhost, not for \"127\.0\.0\.1\""),
    Case(of_another_ca, Kind.OTHER_CA, r"from a different CA \(not signed by .*ca\.crt\)"),
    Case(nameless, Kind.OTHER_CA, r"from a different CA \(not signed by .*ca\.crt\)"),
    Case(
        staging,
        Kind.OTHER_CLUSTER,
        r"^this is cluster \"staging\"; your context \"work\" expects \"prod\" \(",
    ),
    Case(staging_of_our_ca, Kind.OTHER_CLUSTER, r"^this is cluster \"staging\"; your context"),
    Case(a_cell, Kind.OTHER_ROLE, r"this is cell/cell-1, not a bbs"),
    Case(a_user, Kind.OTHER_ROLE, r"has the certificate of user/eve \(which is for clients only\)"),
    Case(
        dated(-2 * HOUR_S, -HOUR_S),
        Kind.SERVER_EXPIRED,
        r"^the certificate of bbs/bbs-1 expired \([\d.:]+, 20.* UTC\)",
    ),
    Case(
        dated(HOUR_S, 2 * HOUR_S),
        Kind.SERVER_NOT_YET_VALID,
        r"^the certificate of bbs/bbs-1 is not yet valid \(",
    ),
]


async def diagnose_case(case: Case, scene: Scene) -> Diagnosis:
    timeout_s = 0.5 if case.kind is Kind.TIMED_OUT else 5.0
    async with case.serve(scene) as address:
        return await diagnose(address, scene.alice, timeout_s, context="work")


@pytest.mark.parametrize("case", CASES, ids=lambda case: str(case.kind))
async def test_each_failure_has_the_expected_kind_and_message(case: Case, scene: Scene) -> None:
    diagnosis = await diagnose_case(case, scene)
    assert diagnosis.kind is case.kind
    assert re.search(case.line, diagnosis.line)
    assert FORM.fullmatch(diagnosis.line)
    assert diagnosis.line.isprintable()


@pytest.mark.integration
async def test_every_kind_is_covered_and_has_a_distinct_message(scene: Scene) -> None:
    lines: dict[str, Kind] = {}
    for case in CASES:
        line = re.sub(r"[\d.]+:\d+", "ADDRESS", (await diagnose_case(case, scene)).line)
        lines.setdefault(line, case.kind)
        assert lines[line] is case.kind
    assert {case.kind for case in CASES} == set(Kind)
    assert len(lines) >= len(Kind)


@pytest.mark.parametrize(
    "serve",
    [
        good,
        rejects_client,
        other_host_name,
        of_another_ca,
        staging,
        staging_of_our_ca,
        a_user,
        plaintext,
    ],
)
async def test_probe_succeeds_exactly_when_grpc_connects(serve: Serve, scene: Scene) -> None:
    async with serve(scene) as address:
        host, _, port = address.rpartition(":")
        diagnosis = await diagnose(address, scene.alice, 5.0)
        try:
            answer = await call(int(port), channel_credentials(scene.alice), host)
        except grpc.aio.AioRpcError as error:
            answer = error.code().name
        expected = "user/alice" if diagnosis.kind is Kind.WORKS else "UNAVAILABLE"
        assert answer == expected


async def test_message_without_a_context_names_the_certificates_cluster(scene: Scene) -> None:
    async with staging(scene) as address:
        diagnosis = await diagnose(address, scene.alice, 5.0)
    assert diagnosis.line.startswith('this is cluster "staging"; your certificate is for "prod" (')


async def test_probe_accepts_a_cell_if_that_role_is_expected(scene: Scene) -> None:
    async with a_cell(scene) as address:
        diagnosis = await diagnose(address, scene.alice, 5.0, expected_role=Role.CELL)
    assert diagnosis.kind is Kind.WORKS


async def test_probe_tries_each_address_of_a_host(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    """For example, `localhost` often resolves to ::1 first, where nothing listens."""

    async def two_addresses(_: str, port: int, **__: object) -> list[object]:
        return [
            (socket.AF_INET, socket.SOCK_STREAM, 6, "", (host, port))
            for host in ("127.0.0.2", "127.0.0.1")
        ]

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", two_addresses)
    async with good(scene) as address:
        diagnosis = await diagnose(address.replace("127.0.0.1", "localhost"), scene.alice, 5.0)
    assert diagnosis.kind is Kind.WORKS


async def test_invalid_address_is_rejected_before_connecting(scene: Scene) -> None:
    with pytest.raises(SecurityError, match="is not a valid address"):
        await diagnose("bbs-1", scene.alice, 5.0)
