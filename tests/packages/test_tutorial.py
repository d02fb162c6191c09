"""Follows the tutorial word for word, from three bare servers to the recovery of a database."""

import re
import time
from contextlib import ExitStack

import pytest

from tests.cluster.pebble import pebble
from tests.packages.machines.cloud import SMALLEST, Cloud
from tests.packages.machines.rented_servers import DEBIAN_13, boot_rented, package_mirror
from tests.packages.machines.site import GATEWAY
from tests.packages.members import wait_for_output
from tests.packages.pages import follow, section
from tests.packages.services.app_sources import (
    add_settings,
    start_package_index,
    start_registry,
    write_files,
)
from tests.packages.services.sftp_accounts import add_sftp_account
from tests.repo import tree

pytestmark = [pytest.mark.root, pytest.mark.cluster]

ADDRESSES = {"m1": "203.0.113.7", "m2": "203.0.113.8", "m3": "203.0.113.9"}
VAULT = "203.0.113.20"


@pytest.fixture
def stack(site):
    with ExitStack() as stack:
        stack.enter_context(package_mirror(site))
        yield stack


def rent_servers(stack, site, cloud, directory):
    """Boot servers that use local replacements for Docker Hub and Let's Encrypt."""
    settings = start_registry(stack, site, directory)
    servers = [boot_rented(site, name, int(name[1]), DEBIAN_13, **SMALLEST) for name in ADDRESSES]
    with site.switch.entered():
        acme = stack.enter_context(pebble(site.shared / "pebble", 80, listen="0.0.0.0"))
        for name in ("hello", "hello.default", "visits", "visits.default"):
            acme.resolve(f"{name}.apps.example.com", ADDRESSES["m1"])
    url = acme.server.replace("localhost", "acme.test")
    settings += f'[router.acme]\nserver = "{url}"\nca_file = "/mnt/shared/pebble/pebble.pem"\n'
    for server in servers:
        cloud.publish(server, ADDRESSES[server.name])
        add_settings(server, settings)
        server.run(f"echo {GATEWAY} acme.test >> /etc/hosts")
    cloud.laptop.run("echo cacert=/mnt/shared/pebble/root.pem > .curlrc")


def add_dns_record(laptop, server):
    names = "hello.apps.example.com visits.apps.example.com"
    laptop.run(f"echo '{ADDRESSES[server]} {names}' >> /etc/hosts")


def start_vault(site, cloud):
    laptop, vault = cloud.laptop, site.boot("vault", 20)
    cloud.publish(vault, VAULT)
    for name in ADDRESSES:
        cloud.allow(site.hosts[name], vault)
    add_sftp_account(vault, laptop)
    add_sftp_account(vault, laptop, "archive", "/srv/archive", "archive-key")


def read(site, name):
    """Run all commands of a page on the laptop."""
    page = f"docs/tutorial/{name}.md"
    text = (tree.ROOT / page).read_text()
    for heading in re.findall(r"(?m)^## .*", text):
        if "```console" in section(page, heading):
            outputs = follow(site, page, heading, on="laptop")
            print(*outputs)
            yield outputs


def test_the_tutorial_sets_up_three_servers_with_a_database_and_backups(site, stack, tmp_path):
    """The servers are the smallest ones, and are behind NAT. Each becomes the leader in turn."""
    cloud = Cloud(site)
    laptop = cloud.laptop
    rent_servers(stack, site, cloud, tmp_path)
    add_dns_record(laptop, "m1")
    list(read(site, "server"))

    *_, (_, instances) = read(site, "machines")
    assert all(re.search(rf"hello/.*\b{name}\b", instances) for name in ADDRESSES), instances
    add_dns_record(laptop, "m2")
    add_dns_record(laptop, "m3")

    start_package_index(site, laptop)
    laptop.run("diegod bbs transfer m2")
    write_files(laptop, "manifest.yml")
    list(read(site, "database"))
    start_vault(site, cloud)
    laptop.run("diegod bbs transfer m3")
    list(read(site, "backups"))
    for name in ADDRESSES:
        laptop.run(f"diegod bbs transfer {name}; echo {name} > hello/index.html; diegod push hello")
        assert laptop.run("curl -sS https://hello.apps.example.com").stdout == f"{name}\n"

    failure = read(site, "failure")
    _, instances = next(failure)
    time.sleep(60)  # as the page says
    site.hosts[re.search(r"\bm[123]\b", instances)[0]].power_off()
    wait_for_output(laptop, "diegod cell ls", "MISSING")
    list(failure)
    site.switch.run("nft insert rule ip cloud firewall ip daddr 10.0.0.1 drop")
    assert laptop.run("diegod task run -m 32 echo written").stdout == "written\n"
