"""The network access of sandboxes, on a host where a network namespace simulates the Internet."""

import re
import subprocess
import sys

import pytest

from tests.cluster.dev import dev_cluster
from tests.namespaces import new_namespace

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.timeout(300)]

PORT = 8080
PUBLIC, PRIVATE = "198.51.100.2", "192.168.77.2"
NAMES = ("peer.default.internal", "peer.other.internal")
ASK = "timeout 3 nc {} 8080 </dev/null >/dev/null"


@pytest.fixture
def dev(terminal, monkeypatch):
    with new_namespace() as host, new_namespace() as outside:
        host.connect("wan0", outside, "198.51.100")
        host.run(f"ip route add default via {PUBLIC}")
        outside.run(f"ip address add {PRIVATE}/32 dev lo")
        with outside.entered():
            server = subprocess.Popen(
                ["busybox", "httpd", "-f", "-p", str(PORT), "-h", terminal.home]
            )
        try:
            with host.entered(), dev_cluster(terminal, "runc") as dev:
                yield dev
        finally:
            server.kill()
            server.wait()


def reached(dev, addresses, **options):
    """Return the addresses that a sandbox reaches.

    The SDK runs in its own process, because gRPC's threads must be in the host's namespace.
    """
    script = "".join(f"({ASK.format(each)} && echo {each}) &" for each in addresses) + "wait"
    program = f"""
import diegod.sdk
with diegod.sdk.connect() as cluster, cluster.sandbox("preloaded:busybox", **{options!r}) as box:
    print(box.exec({script!r}).stdout)
"""
    printed = subprocess.check_output([sys.executable, "-c", program], env=dev.terminal.environ)
    return set(printed.decode().split())


def test_a_sandbox_gets_only_the_requested_network_access(dev):
    dev.run("domain", "allow", "default", "other").succeeded()
    for domain in ("default", "other"):
        web = ("--port", str(PORT), "--check", f"tcp:{PORT}", "--", *dev.host.web)
        dev.run("lrp", "run", "peer", "-d", domain, *web).succeeded()
    lookups = "; ".join(f"nslookup -type=a {each}; nslookup -type=a 0.{each}" for each in NAMES)
    found = dev.run("task", "run", "--", "sh", "-c", lookups).out
    peers = set(re.findall(r"Address: ([\d.]+)$", found, re.M))
    assert len(peers) == 4, found  # two virtual IPs and two containers
    every = {*peers, PUBLIC, PRIVATE}
    assert reached(dev, every, workloads=True) == every
    assert reached(dev, every) == {PUBLIC}
    assert reached(dev, every, workloads=True, internet=False) == peers
    assert reached(dev, every, internet=False) == set()
