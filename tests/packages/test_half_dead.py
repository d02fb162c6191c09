"""A slow link, a hanging disk and a stall, on the machine of each role.

m1, m2 and m3 are members, brains and cells, m4 is only a router, and m5 is a cell.
Each cell also runs a router.
"""

import json
import shutil
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.cluster.waiting import until
from tests.packages.machines.half_dead import hanging_disk, saturated_link, stalled
from tests.packages.members import join, wait_until_healthy

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(600)]

MEMBERS = ("m1", "m2", "m3")
ROUTERS = (*MEMBERS, "m4", "m5")
WEB = "web.example.com"
#: A lease of 10 s must expire, and the commands need time to start on a busy host.
TAKEOVER_S = 30
ALARM_S = 90
FAULTS = {
    "slow": saturated_link,
    "disk": lambda site, host: hanging_disk(host),
    "stall": lambda site, host: stalled(host),
}


@pytest.fixture(scope="module")
def site(module_site):
    first = module_site.cluster(len(MEMBERS), data_mb=2000)[0]
    join(first, module_site.boot("m4", 4, data_mb=2000), "router")
    join(first, module_site.boot("m5", 5, data_mb=2000), "cell")
    operator = module_site.boot("operator", 9)
    shutil.copytree(first.path("/root"), operator.path("/root"), dirs_exist_ok=True)
    operator.run("diegod config set cell.router true")
    operator.run(
        f"diegod lrp run web -n 4 --port 8080 --check http:8080 --route {WEB} "
        "-- httpd -f -p 8080 -h /www"
    )
    return module_site


def status(site) -> dict:
    return json.loads(site.hosts["operator"].run("diegod status -o json").stdout)


def alarms(site) -> set[tuple[str, str]]:
    """Return the kind and the machine of each problem and warning."""
    found = status(site)
    listed = (*found["problems"], *found["bbs"]["known_alarms"])
    return {(each["kind"], each["about"].rpartition("/")[2]) for each in listed}


def is_served(site, router: str, host_name: str) -> bool:
    with site.switch.socket(socket.SOCK_STREAM) as client:
        client.settimeout(5)
        try:
            client.connect((site.hosts[router].address, 80))
            client.sendall(f"GET / HTTP/1.0\r\nHost: {host_name}\r\n\r\n".encode())
            return client.recv(12).endswith(b" 200")
        except OSError:
            return False


@contextmanager
def failed_requests(site, router: str) -> Iterator[list[float]]:
    """Send requests during the block, and collect the start times of those that fail."""
    failed, stop, started_at = [], threading.Event(), time.monotonic()

    def request() -> None:
        while not stop.wait(0.3):
            at_s = time.monotonic() - started_at
            if not is_served(site, router, WEB):
                failed.append(at_s)

    thread = threading.Thread(target=request)
    thread.start()
    try:
        yield failed
    finally:
        stop.set()
        thread.join()


def machine_of(site, role: str) -> str:
    """Return the role's machine. The leader and the active brain are on different ones."""
    brain = status(site)["brain_id"]
    leader = next(each for each in MEMBERS if each != brain)
    if status(site)["bbs"]["leader_id"] != leader:
        site.hosts["operator"].run(f"diegod bbs transfer {leader}")
    return {"leader": leader, "brain": brain, "router": "m4", "cell": "m5"}[role]


def deploy_without(site, victim: str, host_name: str) -> None:
    """Check that writes, placements and service feeds work on the other machines."""
    operator = site.hosts["operator"]
    update = f"diegod lrp update web --detach --route {WEB} --route {host_name}"
    until("a write succeeds", lambda: not operator.run(update, check=False).returncode, TAKEOVER_S)
    cell = next(each for each in MEMBERS if each != victim)
    operator.run(f"timeout {TAKEOVER_S} diegod task run --on {cell} -- true")
    for router in set(ROUTERS) - {victim}:
        until(f"{router} has the route", lambda r=router: is_served(site, r, host_name), TAKEOVER_S)


@pytest.mark.parametrize("role", ["leader", "brain", "router", "cell"])
@pytest.mark.parametrize("fault", FAULTS)
def test_an_alarm_names_the_machine_and_the_others_continue(site, role, fault):
    operator = site.hosts["operator"]
    wait_until_healthy(operator)
    victim = machine_of(site, role)
    stall_kind = "router_silent" if role == "router" else "cell_missing"
    kind = {"slow": "slow_link", "disk": "disk_hung", "stall": stall_kind}[fault]
    router = "m5" if role == "router" else "m4"
    until("the service answers", lambda: is_served(site, router, WEB), ALARM_S)

    with FAULTS[fault](site, site.hosts[victim]), failed_requests(site, router) as failed:
        started_at = time.monotonic()
        deploy_without(site, victim, f"{fault}-{role}.example.com")
        deployed_s = time.monotonic() - started_at
        until(f"{kind} names {victim}", lambda: (kind, victim) in alarms(site), ALARM_S)
        print(f"deployed after {deployed_s:.0f} s, alarm after {time.monotonic() - started_at:.0f}")
        assert deployed_s < TAKEOVER_S
        assert {about for each, about in alarms(site) if each == kind} == {victim}
        if fault != "slow":
            assert operator.run("diegod status --check", check=False).returncode == 1
        if fault == "disk":
            blame = ("member_unreachable", victim)
            until("no alarm blames the firewall", lambda: blame not in alarms(site), 20)
        if fault == "stall":
            time.sleep(max(0, started_at + TAKEOVER_S - time.monotonic()))

    # A stalled instance accepts connections until the routers have removed it.
    assert [at_s for at_s in failed if fault != "stall" or at_s > 20] == []
    until("the alarm clears", lambda: (kind, victim) not in alarms(site), ALARM_S)
    wait_until_healthy(operator)
    host_name = f"{fault}-{role}.example.com"
    until(f"{victim} has the route", lambda: is_served(site, victim, host_name), ALARM_S)


def test_the_instances_of_a_cell_whose_disk_hangs_are_replaced(site):
    def cells_of_web():
        lines = operator.run("diegod lrp ps web -o json").stdout.splitlines()
        return [row["cell_id"] for row in map(json.loads, lines) if row["state"] == "RUNNING"]

    operator = site.hosts["operator"]
    victim = cells_of_web()[0]
    with hanging_disk(site.hosts[victim]):
        operator.run("diegod lrp update web --detach -e VERSION=2")
        until("web has moved", lambda: sum(x != victim for x in cells_of_web()) >= 4, 180)
        operator.run("timeout 120 diegod lrp update web -e VERSION=3")
        assert ("disk_hung", victim) in alarms(site)
    wait_until_healthy(operator)
    operator.run(f"timeout {ALARM_S} diegod task run --on {victim} -- true")
