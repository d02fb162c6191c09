"""Sends the requests that post commit statuses."""

import io
from collections.abc import Iterable, Iterator
from contextlib import suppress
from email.message import Message
from http import HTTPStatus

from diegod.http.blocking_client import Body, HttpRequest, RequestFailedError, any_address, send
from diegod.v1.git_pb2 import GitPost
from diegod.world import SystemClock
from diegod.world.client_tls import verifying_context

_TIMEOUT_S = 8.0
_PAUSE_S_MAX = 24 * 3600


def post_all(posts: Iterable[GitPost]) -> Iterator[GitPost]:
    """Yield each result, until the server is unreachable or rejects the client.

    No redirect is followed.
    """
    for each in posts:
        data = each.body.encode()
        request = HttpRequest(
            "POST",
            each.url,
            {**each.headers, "Content-Type": "application/json"},
            Body(io.BytesIO(data), len(data)),
            use_proxy=True,
            follow_redirects=False,
        )
        try:
            tls = verifying_context()
            if each.ca_pem:
                tls.load_verify_locations(cadata=each.ca_pem.encode("ascii", "ignore").decode())
            with send(request, any_address, tls, timeout_s=_TIMEOUT_S) as response:
                result = GitPost(status=response.status, retry_after_s=_pause_s(response.headers))
            yield result
            if result.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.TOO_MANY_REQUESTS) or (
                result.retry_after_s
            ):
                return
        except (RequestFailedError, OSError) as error:
            yield GitPost(error=str(error))
            return


def _pause_s(headers: Message) -> int:
    """Return the pause that a rate limit requires. GitHub can instead name the time of its end."""
    with suppress(ValueError):
        if headers.get("X-RateLimit-Remaining") == "0" and "Retry-After" not in headers:
            pause_s = int(headers.get("X-RateLimit-Reset", "")) - int(SystemClock().wall())
        else:
            pause_s = int(headers.get("Retry-After", ""))
        return max(1, min(pause_s, _PAUSE_S_MAX))
    return 0
