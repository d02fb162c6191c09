"""The route that relays webhooks to the BBS."""

import asyncio
import gzip
import socket
from contextlib import closing
from types import SimpleNamespace

import pytest

from diegod.dashboard.server import webhooks
from diegod.dashboard.server.application import serving
from diegod.models.errors import DomainError, Reason
from diegod.models.limits import GIT_WEBHOOK_BYTES_MAX
from diegod.v1.git_pb2 import NotifyGitReply, NotifyGitRequest
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.dashboard.site import a_site

NOTIFY = "GitService/Notify"


@pytest.fixture
def bbs():
    return FakeCluster(calls={NOTIFY: NotifyGitReply()})


async def post(bbs, *headers, body=b"", app=b"shop"):
    gate = SimpleNamespace(
        scheme="https",
        routes=lambda: [webhooks.webhook_route(bbs)],
        admit=lambda request, handler: handler(request),
    )
    lines = (b"POST /hooks/git/team/%s HTTP/1.1" % app, b"Host: dashboard", *headers, b"", body)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        async with serving(gate, listener):
            reader, writer = await asyncio.open_connection(*listener.getsockname())
            with closing(writer):
                writer.write(b"\r\n".join(lines))
                return int((await reader.readline()).split()[1])


@pytest.mark.parametrize(
    ("header", "field"),
    [
        (b"X-Hub-Signature-256", "signature"),
        (b"X-Hub-Signature", "signature"),
        (b"X-Gitea-Signature", "signature"),
        (b"x-forgejo-signature", "signature"),
        (b"X-Gitlab-Token", "token"),
    ],
)
async def test_the_raw_body_is_relayed_with_its_signature(bbs, header, field):
    body = gzip.compress(b"not JSON")
    headers = (header + b": abc", b"Content-Encoding: gzip", b"Content-Length: %d" % len(body))
    assert await post(bbs, *headers, body=body) == 202
    expected = NotifyGitRequest(domain="team", name="shop", body=body, **{field: "abc"})
    assert bbs.asked(NOTIFY) == [expected]


async def test_the_sha_1_signature_of_github_does_not_hide_the_other(bbs):
    await post(bbs, b"X-Hub-Signature: sha1=a", b"X-Hub-Signature-256: sha256=b")
    assert bbs.asked(NOTIFY)[0].signature == "sha256=b"


@pytest.mark.parametrize(
    ("reason", "status"),
    [
        (Reason.PERMISSION_DENIED, 403),
        (Reason.INVALID_REQUEST, 403),
        (Reason.UNAVAILABLE, 503),
        (Reason.UNAUTHENTICATED, 503),
    ],
)
async def test_the_bbs_decides_the_status_even_for_invalid_utf_8(bbs, reason, status):
    bbs.calls[NOTIFY] = DomainError(reason, "no")
    headers = (b"X-Gitlab-Token: \xff\xfe", b"X-Gitea-Signature: \xed\xa0\x80")
    assert await post(bbs, *headers, app=b"%ff%00") == status


async def test_a_large_or_incomplete_body_is_not_relayed(bbs, monkeypatch):
    size = GIT_WEBHOOK_BYTES_MAX + 1
    assert await post(bbs, b"Content-Length: %d" % size) == 413
    chunk = b"%x\r\n%s\r\n" % (size, bytes(size))
    assert await post(bbs, b"Transfer-Encoding: chunked", body=chunk) == 413
    monkeypatch.setattr(webhooks, "BODY_S", 0)
    assert await post(bbs, b"Content-Length: 2", body=b"{") == 400
    assert not bbs.requests


async def test_the_local_dashboard_has_no_webhook():
    async with a_site() as site:
        await site.admitted()
        url, headers = f"{site.url}/hooks/git/team/shop", {"Diegod-Token": site.token}
        async with site.browser.post(url, headers=headers) as response:
            assert response.status == 404
