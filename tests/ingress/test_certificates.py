"""ACME certificates for a real app: orders, files, a change of CA, renewals and restarts."""

import asyncio
import json
import socket
import ssl
import threading
import urllib.request
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import pytest

from tests.cluster.dashboard import check_page, opened_dashboard, visit
from tests.cluster.pebble import pebble, served_certificate
from tests.cluster.waiting import until
from tests.ingress.site import Site, running_site
from tests.unit.router.self_signed import self_signed

pytestmark = pytest.mark.timeout(900)

SHOP, WILDCARD, BROKEN = "shop.example.com", "*.tenants.example.com", "broken.example.com"
_WAIT_S = 180.0


def restart(site: Site, settings: str) -> None:
    site.router.kill()
    site.router.config.write_text(settings)
    site.router.start()
    until("the router is ready", site.router.is_ready, _WAIT_S)


def certificates(site: Site) -> dict[str, dict]:
    status = json.loads(site.run("status", "-o", "json").out)
    return {each["name"]: each for each in status["ingress"]["certificates"]}


@contextmanager
def verified_requests(port: int, context: ssl.SSLContext) -> Iterator[Counter]:
    """Send requests on one keep-alive connection and on new ones, and count the results."""
    results, stop = Counter(), threading.Event()

    def connect() -> HTTPConnection:
        connection = HTTPConnection(SHOP, port)
        connection.auto_open = 0
        plain = socket.create_connection(("127.0.0.1", port), 60)
        connection.sock = context.wrap_socket(plain, server_hostname=SHOP)
        return connection

    def send(*, keep_alive: bool) -> None:
        while not stop.wait(0.02):
            try:
                with closing(connect()) as connection:
                    while connection.sock is not None:
                        connection.request("POST", "/", b"")
                        response = connection.getresponse()
                        response.read()
                        results[response.status] += 1
                        if not keep_alive or stop.wait(0.05):
                            break
            except (OSError, HTTPException) as error:
                results[repr(error)] += 1

    threads = [threading.Thread(target=send, kwargs={"keep_alive": k}) for k in (True, False)]
    for thread in threads:
        thread.start()
    try:
        yield results
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def test_acme_certificates_are_issued_and_renewed_across_a_ca_change(tmp_path: Path) -> None:
    with (
        running_site(tmp_path) as site,
        pebble(tmp_path / "staging", site.http_port) as staging,
        pebble(tmp_path / "production", site.http_port, lifetime_s=45) as production,
    ):
        port, base = site.https_port, site.router.config.read_text()
        staging.resolve(BROKEN, "127.0.0.2")
        acme = [*staging.settings(), *staging.dns_settings(WILDCARD)]
        restart(site, "\n".join([base, 'domain = "apps.example.com"', *acme]))
        routes = ("--route", SHOP, "--route", WILDCARD, "--route", BROKEN)
        site.start("shop", "express", *routes, "--automatic-hostname")

        trust = staging.client_context()
        try:
            for name in (SHOP, "a.tenants.example.com", "shop.apps.example.com"):
                until(name, lambda name=name: served_certificate(port, name, trust), _WAIT_S)
        finally:
            print(certificates(site))  # has the reason for a failed order
        _check_a_failed_order(site)
        _check_that_a_file_wins(site)

        trust.load_verify_locations(production.root_file)
        with verified_requests(port, trust) as results:
            restart(site, "\n".join([base, *production.settings()]))
            only_production = production.client_context()
            first = until(
                "the new CA", lambda: served_certificate(port, SHOP, only_production), _WAIT_S
            )
            restart(site, site.router.config.read_text())
            until(
                "a renewal",
                lambda: served_certificate(port, SHOP, only_production) not in (None, first),
                _WAIT_S,
            )
        assert set(results) == {200}, results
        assert "right-token" not in (tmp_path / "log").read_text()


def _check_a_failed_order(site: Site) -> None:
    until("the error", lambda: certificates(site)[BROKEN]["last_error"], _WAIT_S)
    until("the report", lambda: certificates(site)[SHOP]["state"] == "VALID", _WAIT_S)
    listed = site.run("route", "ls")
    lines = {line.split()[0]: line for line in listed.out.splitlines()}
    assert "Pebble Intermediate CA" in lines[f"{SHOP}/"]
    assert "expires in 89d" in lines[f"{SHOP}/"]
    assert "failed" in lines[f"{BROKEN}/"]
    assert f"certificate {BROKEN} was not issued: " in listed.err
    assert "connection refused" in site.run("status").out
    assert site.router.is_ready()
    assert served_certificate(site.https_port, BROKEN).hostnames == ()
    asyncio.run(_check_the_pages(site))
    site.run("lrp", "update", "shop", "--route-rm", BROKEN)
    until("it is forgotten", lambda: BROKEN not in certificates(site), _WAIT_S)


async def _check_the_pages(site: Site) -> None:
    async with opened_dashboard(site.dev.terminal, site.certificates.parent) as tab:
        for page, texts in {
            "certificates": (SHOP, WILDCARD, "expires in 89d", "failed", "connection refused"),
            f"certificate/{SHOP}": ("valid", "Pebble Intermediate CA", "SHA-256", "Routes"),
            f"certificate/{BROKEN}": ("failed", "connection refused", "next attempt"),
            f"route/{SHOP}": (f"https://{SHOP}:{site.https_port}/", "valid"),
            "routes": (BROKEN, "failed", "expires in 89d"),
            "routers": ("connected", "ACME server"),
        }.items():
            await visit(tab, page, *texts)
            assert await tab.violations() == []


def _check_that_a_file_wins(site: Site) -> None:
    """Check that a certificate file overrides ACME, and raises an alarm 3 days before expiry."""
    name = "shop.apps.example.com"
    (site.certificates / "own.pem").write_text(self_signed("*.apps.example.com", 3, age_days=87))
    until(
        "the file is served",
        lambda: served_certificate(site.https_port, name).issuer == "*.apps.example.com",
        _WAIT_S,
    )
    until(
        "the alarm", lambda: "own expires in 2d. To fix: replace" in site.run("status").out, _WAIT_S
    )
    texts = "expiring", "expires in 2d", name
    check_page(site.dev.terminal, site.certificates.parent, "certificate/own", *texts)
    url = f"http://127.0.0.1:{site.router.health_port}/metrics"
    with urllib.request.urlopen(url, timeout=30) as reply:
        metrics = reply.read().decode()
    assert 'https_certificate_alarm_timestamp_seconds{certificate="own",source="file"}' in metrics
