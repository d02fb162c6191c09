"""Sends the requests that post commit statuses."""

import io
from collections.abc import Iterable, Iterator

from diegod.http.blocking_client import Body, HttpRequest, RequestFailedError, any_address, send
from diegod.v1.git_pb2 import GitPost
from diegod.world.client_tls import verifying_context

_TIMEOUT_S = 8.0


def post_all(posts: Iterable[GitPost]) -> Iterator[GitPost]:
    """Yield each result, until the server cannot be reached. No redirect is followed."""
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
                yield GitPost(status=response.status)
        except (RequestFailedError, OSError) as error:
            yield GitPost(error=str(error))
            return
