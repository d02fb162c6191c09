"""Follows the tutorial word for word, from three bare servers to the failover of a database."""

import re
import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.cluster.pebble import pebble
from tests.images import registry
from tests.packages.cloud import SMALLEST, Cloud
from tests.packages.pages import follow, section
from tests.packages.rented_servers import DEBIAN_13, boot_rented, package_mirror
from tests.packages.site import GATEWAY
from tests.push import packages
from tests.push.base_images import image_source, postgres_with_initdb
from tests.repo import tree

pytestmark = [pytest.mark.root, pytest.mark.cluster]

ADDRESSES = {"m1": "203.0.113.7", "m2": "203.0.113.8", "m3": "203.0.113.9"}
VAULT = "203.0.113.20"


@pytest.fixture
def stack(site):
    with ExitStack() as stack:
        stack.enter_context(package_mirror(site))
        yield stack


def start_registry(stack, site, directory):
    images = {name: image_source(name) for name in ("nginx:stable", "python:3.13")}
    images["postgres:17"] = postgres_with_initdb(directory)
    with site.switch.entered():
        hub = stack.enter_context(registry.running(directory / "hub", host=GATEWAY))
        for name, source in images.items():
            hub.push(source, f"library/{name}")
    return hub.address


def rent_servers(stack, site, cloud, directory):
    """The servers' own settings name local stand-ins for Docker Hub and Let's Encrypt."""
    hub = start_registry(stack, site, directory)
    servers = [boot_rented(site, name, int(name[1]), DEBIAN_13, **SMALLEST) for name in ADDRESSES]
    with site.switch.entered():
        acme = stack.enter_context(pebble(site.shared / "pebble", 80, listen="0.0.0.0"))
        for name in ("hello", "hello.default", "visits", "visits.default"):
            acme.resolve(f"{name}.apps.example.com", ADDRESSES["m1"])
    url = acme.server.replace("localhost", "acme.test")
    settings = (
        f'[cell.images]\ninsecure = ["{hub}"]\nmirrors = {{ "docker.io" = ["{hub}"] }}\n'
        f'[router.acme]\nserver = "{url}"\nca_file = "/mnt/shared/pebble/pebble.pem"\n'
    )
    for server in servers:
        cloud.publish(server, ADDRESSES[server.name])
        server.run("mkdir -p /etc/diegod/conf.d; cat >/etc/diegod/conf.d/test.toml", input=settings)
        server.run(f"echo {GATEWAY} acme.test >> /etc/hosts")
        # Debian's kernel has WireGuard, but that of the test's host may not.
        shutil.copy(shutil.which("wireguard-go"), server.path("/usr/local/bin"))
    cloud.laptop.run("echo cacert=/mnt/shared/pebble/root.pem > .curlrc")


def add_dns_record(laptop, server):
    names = "hello.apps.example.com visits.apps.example.com"
    laptop.run(f"echo '{ADDRESSES[server]} {names}' >> /etc/hosts")


def start_package_index(site, laptop):
    """The test's Python image uses this LRP instead of PyPI."""
    packages.add_pypi("flask", "gunicorn", "psycopg[binary]")
    shutil.copytree(packages.PACKAGES / "pypi", site.shared / "index/pypi")
    shutil.copy(Path(packages.__file__).with_name("index_server.py"), site.shared / "index")
    laptop.run(
        "diegod config set grants --domain packages --cell m1 path=/mnt/shared/index:ro;"
        "diegod lrp run index -d packages --image python:3.13 --port 8080 --check tcp:8080 "
        "-m 4 --memory-limit 128 "
        "-v /mnt/shared/index:/index:ro -w /index -- python index_server.py",
        timeout_s=300,
    )


def start_vault(site, cloud):
    laptop, vault = cloud.laptop, site.boot("vault", 20)
    cloud.publish(vault, VAULT)
    for name in ADDRESSES:
        cloud.allow(site.hosts[name], vault)
    key = laptop.run("ssh-keygen -q -t ed25519 -N '' -f backup-key; cat backup-key.pub").stdout
    vault.run("useradd -m -p '*' vault; install -d -o vault /srv/backups ~vault/.ssh")
    vault.run("cat > ~vault/.ssh/authorized_keys", input=key)


def read(site, name):
    """Create the files that a page shows, and run all its commands on the laptop."""
    page = f"docs/tutorial/{name}.md"
    text = (tree.ROOT / page).read_text()
    for path, content in re.findall(r"(?ms)^\*\*(\S+)\*\*\n\n```\w+\n(.*?)^```", text):
        site.hosts["laptop"].run(f"mkdir -p $(dirname {path}); cat > {path}", input=content)
    for heading in re.findall(r"(?m)^## .*", text):
        if "```console" in section(page, heading):
            outputs = follow(site, page, heading, on="laptop")
            print(*outputs)
            yield outputs


def test_from_a_laptop_to_three_servers_with_a_database_and_backups(site, stack, tmp_path):
    """The servers are the smallest ones, and are behind NAT. Each of them leads in turn."""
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
    list(read(site, "database"))
    start_vault(site, cloud)
    laptop.run("diegod bbs transfer m3")
    list(read(site, "backups"))
    for name in ADDRESSES:
        laptop.run(f"diegod bbs transfer {name}; echo {name} > hello/index.html; diegod push hello")
        assert laptop.run("curl -sS https://hello.apps.example.com").stdout == f"{name}\n"

    failure = read(site, "failure")
    _, instances = next(failure)
    site.hosts[re.search(r"\bm[123]\b", instances)[0]].power_off()
    list(failure)
    site.switch.run("nft insert rule ip cloud firewall ip daddr 10.0.0.1 drop")
    assert laptop.run("diegod task run -m 32 echo written").stdout == "written\n"
