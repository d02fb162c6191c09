"""A web site loses no request while its LRP, its routes, its certificate and its router change.

Express and then Django serve the site. A local ACME CA issues certificates that last 90 s, so
the router renews them throughout. The clients verify each certificate, and never retry.
"""

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from tests.cluster.pebble import pebble, served_certificate
from tests.cluster.steady_asking import last_before
from tests.cluster.waiting import until
from tests.ingress.site import Site, running_site
from tests.stress.steady.web_clients import Behaviour, Destination, web_clients

_HOST = "shop.example.com"
_CERTIFICATE_S = 90
_WAIT_S = 180.0
_SLOW = "/slow?s=20"
_CLIENTS = (
    Behaviour("keep-alive GET, HTTPS"),
    Behaviour("keep-alive POST, HTTPS", "POST"),
    Behaviour("keep-alive POST, HTTP", "POST", tls=False),
    Behaviour("new connections, HTTPS", keep_alive=False),
    # These are idle during a reload, and during the update that follows it.
    Behaviour("keep-alive, every 7 s", "POST", pause_s=7),
    Behaviour("keep-alive, every 45 s", pause_s=45),
    Behaviour("20-second GET", path=_SLOW),
    Behaviour("20-second POST", "POST", _SLOW, delay_s=7),
    Behaviour("20-second GET, HTTP", path=_SLOW, tls=False, delay_s=14),
)


def run(directory: Path, report: Callable[[str], None]) -> bool:
    """Return whether the test has passed."""
    report("\ningress")
    moments: dict[str, float] = {}
    with (
        running_site(directory) as site,
        pebble(directory / "acme", site.http_port, _CERTIFICATE_S) as authority,
    ):
        site.router.config.write_text(
            "\n".join([site.router.config.read_text(), *authority.settings()])
        )
        _restart_router(site, site.router.kill)
        site.start("blue", "express", "--route", _HOST, instances=2)
        site.start("green", "django", instances=2)
        to = Destination(_HOST, site.http_port, site.https_port, authority.client_context())
        until("a certificate", partial(served_certificate, to.https_port, _HOST, to.trust), _WAIT_S)
        with web_clients(to, _CLIENTS) as results:
            for name, move in _moves(site):
                report(f"  {name}")
                moments[name] = time.time()
                move()
    report(f"\n{'client':<26} {'answered':>9} {'lost':>5}")
    for client, result in zip(_CLIENTS, results, strict=True):
        report(f"{client.name:<26} {result.answered:>9} {len(result.lost):>5}")
        for at, error in result.lost[:10]:
            report(f"LOST {at:.3f} during {last_before(at, moments)}: {error}")
    report(f"{len(set().union(*(each.certificates for each in results)))} certificates were served")
    return all(each.answered and not each.lost for each in results)


def _moves(site: Site) -> Iterator[tuple[str, Callable[[], object]]]:
    def command(*words: str) -> Callable[[], object]:
        return partial(site.run, *words)

    def terminate() -> None:
        site.router.process.terminate()
        site.router.process.wait()

    yield "route options", command("route", "set", _HOST, "--compress", "--hsts", "1d")
    yield "rolling update", command("lrp", "update", "blue", "-e", "VERSION=2")
    added = ("--route", f"{_HOST}/b", "--compress", "--no-https-redirect")
    yield "route added", command("lrp", "update", "green", *added)
    yield "router restarted", partial(_restart_router, site, terminate)
    canary = ("--canaries", "1", "--canary-percent", "50")
    yield "canary", command("lrp", "update", "blue", "-e", "VERSION=3", *canary)
    yield "certificate renewed", partial(_await_renewal, site)
    yield "canary rolled back", command("lrp", "rollback", "blue")
    yield "route removed", command("lrp", "update", "green", "--route-rm", f"{_HOST}/b")
    yield "router killed", partial(_restart_router, site, site.router.kill)
    yield "route moved", command("route", "move", _HOST, "green")
    yield "previous LRP removed", command("lrp", "rm", "blue")
    yield "sticky sessions", command("route", "set", _HOST, "--sticky")
    yield "restart", command("lrp", "restart", "green")
    yield "cell drained", command("cell", "drain", "cell-2")
    yield "certificate renewed again", partial(_await_renewal, site)


def _restart_router(site: Site, stop: Callable[[], None]) -> None:
    stop()
    site.router.start()
    until("the router is ready", site.router.is_ready, _WAIT_S)


def _await_renewal(site: Site) -> None:
    served = partial(served_certificate, site.https_port, _HOST)
    before = served()
    until("a new certificate", lambda: served() not in (None, before), _WAIT_S)
