"""Relays the webhooks of Git servers to the BBS, which verifies them. It never parses a body."""

import asyncio

from aiohttp import web

from diegod.client.interfaces import Cluster
from diegod.dashboard.server.responses import BODY_S, plain
from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.workloads import GitApi
from diegod.v1.git_pb2 import NotifyGitRequest

#: The name of the route, which needs no Origin header because it uses no cookie.
WEBHOOK = "webhook"
#: The last one is Bitbucket's. GitHub and Gitea also send that header, but with SHA-1.
_SIGNATURES = ("X-Hub-Signature-256", "X-Gitea-Signature", "X-Forgejo-Signature", "X-Hub-Signature")
_FIELD_CHARS_MAX = 256


def webhook_route(bbs: Cluster) -> web.RouteDef:
    async def relay(request: web.Request) -> web.Response:
        notification = NotifyGitRequest(
            domain=_ascii(request.match_info["domain"]),
            name=_ascii(request.match_info["app"]),
            body=await _raw_body(request),
            signature=_ascii(next(filter(None, map(request.headers.get, _SIGNATURES)), "")),
            token=_ascii(request.headers.get("X-Gitlab-Token", "")),
        )
        try:
            await GitApi.NOTIFY.call(bbs, notification)
        except DomainError as error:  # the sender is anonymous, so it gets no details
            if error.reason in (Reason.PERMISSION_DENIED, Reason.INVALID_REQUEST):
                return plain("The webhook's URL or secret is wrong.\n", 403)
            return plain("The cluster is unavailable. Its next poll finds the commit.\n", 503)
        return plain("The cluster polls the repository now.\n", 202)

    return web.post("/hooks/git/{domain}/{app}", relay, name=WEBHOOK)


async def _raw_body(request: web.Request) -> bytes:
    size, size_max = request.content_length or 0, limits.GIT_WEBHOOK_BYTES_MAX
    try:
        if size <= size_max:  # a chunked body has no declared size
            async with asyncio.timeout(BODY_S):
                size = len(await request.content.readexactly(size_max + 1))
    except asyncio.IncompleteReadError as within_limit:
        return within_limit.partial
    except (TimeoutError, web.RequestPayloadError):
        raise web.HTTPBadRequest from None
    raise web.HTTPRequestEntityTooLarge(size_max, size)


def _ascii(text: str) -> str:
    """Truncate the text and convert it to ASCII.

    aiohttp decodes invalid UTF-8 to surrogates, which protobuf rejects.
    """
    return text[:_FIELD_CHARS_MAX].encode("ascii", "replace").decode()
