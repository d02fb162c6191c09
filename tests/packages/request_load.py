"""Sends HTTP requests for web.example.com from a site's switch."""

import http.client
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from tests.packages.site import SystemdSite


def request_failure(site: SystemdSite, host: str, port: int = 80, timeout_s: float = 10) -> str:
    """Return why one request failed, or ""."""
    connection = http.client.HTTPConnection(host, port, timeout=timeout_s)
    try:
        with site.switch.entered(), closing(connection):
            connection.request("GET", "/", headers={"Host": "web.example.com"})
            with connection.getresponse() as response:
                return "" if response.status == 200 else f"status {response.status}"
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


@contextmanager
def no_request_lost(site: SystemdSite, *hosts: str) -> Iterator[None]:
    stopped = threading.Event()

    def send() -> list[str]:
        results = []
        while not stopped.wait(0.02):
            results += [request_failure(site, host) for host in hosts]
        return results

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield
        finally:
            stopped.set()
    assert set(sending.result()) == {""}
