"""`python -m tests.stress.steady [--requests N] [--backend runc|exec] [--only cluster|ingress]`

A service with ten instances runs on three machines. One client sends requests through a router, and
another from a container to the service's name (not with exec, which has no names). Meanwhile the
service is updated and scaled, a cell is drained, and parts of the cluster are killed. Finally a
machine is lost. The exit status is 0 if only requests in flight on that machine failed. Needs root.

The part `ingress` follows, in which no request may fail. See `tests.stress.steady.ingress`.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

from tests import needs
from tests.cluster import probes, ready_program
from tests.cluster.dev import Host
from tests.cluster.idle_workloads import Workload, start_idle
from tests.cluster.machines import machines
from tests.cluster.network_namespace import network_of
from tests.cluster.served import PAGE
from tests.cluster.site_on_machines import SiteOnMachines, furnish, site_on
from tests.cluster.steady_asking import Asked, asked_all_the_time, in_container, last_before
from tests.cluster.steady_client import CLIENTS
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.stress.steady import ingress
from tests.stress.steady.moves import GUID, INSTANCES, ROUTER, Moves

_KEPT = Path(__file__).parents[3] / ".cache" / "steady"
_ROUTER_HOST, _ROUTER_PORT = "127.0.0.1", 8000


class Client(NamedTuple):
    destination: str  # HOST:PORT
    prefix: Sequence[str]  # the prefix of the client's command


def main(arguments: Sequence[str]) -> int:
    options = _parsed(arguments)
    if lacking := needs.lacking():
        print(f"make stress KIND=steady {lacking}", file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, _exit)
    directory = Path(tempfile.mkdtemp(prefix="diegod-steady."))
    started = time.monotonic()
    has_passed = False
    try:
        results = []
        if options.only != "ingress":
            results.append(_run_cluster(directory, options.backend, options.requests))
        if options.only != "cluster":
            results.append(ingress.run(directory / "ingress", _report))
        has_passed = all(results)
    finally:
        if not has_passed:
            _save_logs(directory)
        ready_program.close()
        shutil.rmtree(directory, ignore_errors=True)
    _report(f"{time.monotonic() - started:.0f} s in total")
    return 0 if has_passed else 1


def _run_cluster(directory: Path, backend: str, requests: int) -> bool:
    settings = {f"cell-{n}": {"cell": {"backends": [backend]}} for n in (1, 2, 3)}
    terminal = new_terminal(directory / "home")
    with machines(3) as made, site_on(terminal, made, settings, members=3) as site:
        _report(f"{requests} requests per client, backend {backend}")
        return _run(site, _deploy(site, backend), requests)


def _deploy(site: SiteOnMachines, backend: str) -> dict[str, Client]:
    """Start the router and the service, and return the clients. All are on the first machine."""
    first = site.machines[0]
    router = site.site.add("router", ROUTER, host=first.address, inside=first.inside)
    haproxy = {"address": _ROUTER_HOST, "http_port": _ROUTER_PORT}
    furnish(site.site, router, {"router.emitters.haproxy": haproxy})
    site.processes.start(ROUTER)
    command = ["sh", "-c", PAGE] if backend == "runc" else Host(backend).web
    words = ("-n", str(INSTANCES), "-p", "8080", "--check", "http:8080", "--min-healthy", "500ms")
    site.run("lrp", "run", GUID, *words, "--route", _ROUTER_HOST, "--", *command)
    until("the route works", lambda: _is_routed(first.pid))
    clients = {"route": Client(f"{_ROUTER_HOST}:{_ROUTER_PORT}", first.inside)}
    if backend == "runc":
        [container] = start_idle(site, [Workload("default", "client", "cell-1")]).values()
        until("the name resolves", lambda: probes.resolve_once(container.pid, f"{GUID}.internal"))
        clients["name"] = Client(f"{GUID}:8080", in_container(container.pid, site.site.folder))
    return clients


def _is_routed(machine_pid: int) -> bool:
    connection = HTTPConnection(_ROUTER_HOST, _ROUTER_PORT, timeout=5)
    try:
        with network_of(machine_pid):
            connection.request("GET", "/")
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()


@contextmanager
def _requests(clients: Mapping[str, Client]) -> Iterator[dict[str, Asked]]:
    with ExitStack() as stack:
        yield {by: stack.enter_context(asked_all_the_time(*each)) for by, each in clients.items()}


def _run(site: SiteOnMachines, clients: Mapping[str, Client], requests: int) -> bool:
    """Return whether the test has passed."""
    moves, totals, rounds = Moves(site, _report), {by: Asked() for by in clients}, 0
    while any(total.answered < requests for total in totals.values()):
        rounds += 1
        with _requests(clients) as results:
            moves.round(rounds)
        for by, result in results.items():
            totals[by].answers += result.answers
            totals[by].lost += result.lost
            _report(f"  by {by}: {result.answered} answered, {len(result.lost)} lost")
    with _requests(clients) as at_loss:
        time.sleep(1)  # the clients start
        moves.lose_machine()
    for by in clients:
        _summarize(by, totals[by], at_loss[by], moves.moments)
    return all(
        not totals[by].lost and len(result.lost) <= CLIENTS and not result.failed_connections
        for by, result in at_loss.items()
    )


def _summarize(by: str, total: Asked, at_loss: Asked, moments: Mapping[str, float]) -> None:
    answered = Counter(last_before(at, moments).partition(": ")[2] for at, _ in total.answers)
    failed = Counter(last_before(at, moments).partition(": ")[2] for at, _ in total.lost)
    _report(f"\n{f'by {by}, during':<24} {'answered':>9} {'lost':>5}")
    for name in dict.fromkeys([*answered, *failed]):
        _report(f"{name:<24} {answered[name]:>9} {failed[name]:>5}")
    _report(f"{'total':<24} {total.answered:>9} {len(total.lost):>5}")
    _report(f"{'machine lost':<24} {at_loss.answered:>9} {len(at_loss.lost):>5}")
    took = sorted(took_s for _, took_s in total.answers)
    median, p99 = took[len(took) // 2], took[len(took) * 99 // 100]
    _report(f"latency: p50 {median * 1e3:.1f} ms, p99 {p99 * 1e3:.1f} ms, max {took[-1]:.2f} s")
    slowest_s = max((took_s for _, took_s in at_loss.answers), default=0.0)
    _report(f"latency after the machine was lost: max {slowest_s:.2f} s")
    for at, error in [*total.lost, *at_loss.lost]:
        after = last_before(at, moments)
        _report(f"LOST {at:.3f} {at - moments.get(after, at):.2f} s after {after}: {error}")


def _save_logs(directory: Path) -> None:
    kept = _KEPT / str(int(time.time()))
    kept.mkdir(parents=True)
    for log in (*directory.glob("home/*/*/log"), *directory.glob("ingress/log")):
        shutil.copy(log, kept / f"{log.parent.name}.log")
    print(f"logs are in {kept}", file=sys.stderr)


def _exit(number: int, frame: object) -> None:
    """Clean up on SIGTERM, as on Ctrl-C."""
    raise SystemExit(128 + number)


def _report(line: str) -> None:
    print(line, flush=True)


def _parsed(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.stress.steady", description=__doc__)
    parser.add_argument("--requests", type=int, default=50_000, help="the minimum for each client")
    parser.add_argument("--backend", default="runc", choices=("runc", "exec"))
    parser.add_argument("--only", choices=("cluster", "ingress"), help="run only this part")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
