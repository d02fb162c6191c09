"""DNS as containers use it: nginx's own resolver, and upstream names next to services' names."""

import os
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from diegod.cellruntime.services import dnsmasq
from diegod.contracts.backend import DNS_QUERIES_PER_S_MAX
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.leftovers import container_pids
from tests.cluster.served import lookup
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until
from tests.cluster.workloads.test_lrps import ps
from tests.dns_client import Upstream, resolve, upstream_server
from tests.images import debian, nginx
from tests.images.packing import run
from tests.namespaces import Namespace

pytestmark = [
    pytest.mark.root,
    pytest.mark.long,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
]

_PACKAGES = Path(__file__).parents[3] / ".cache/packages"
UPSTREAM = {"primary.corp.internal": "192.0.2.7", "example.com": "192.0.2.8", "wiki": "192.0.2.9"}
COMPOSE = """\
name: site
services:
  origin: {image: "nginx:1", mem_limit: 64m}
  edge:
    image: "nginx:1"
    mem_limit: 64m
    ports: ["80"]
    volumes: ["./edge.conf:/etc/nginx/edge.conf:ro"]
    command:
      - sh
      - -c
      - >-
        sed "s/GATEWAY/$$(awk '/^nameserver/ {print $$2}' /etc/resolv.conf)/" /etc/nginx/edge.conf
        >/etc/nginx/sites-enabled/default && exec nginx -g 'daemon off;'
"""
EDGE = """\
server {
  listen 80;
  resolver_timeout 3s;
  set $to origin;
  location /docker { resolver 127.0.0.11; proxy_pass http://$to; }
  location /gateway { resolver GATEWAY; proxy_pass http://$to; }
}
"""
#: Sends queries that the upstream server does not answer, and prints an upper bound for the seconds
#: that this took.
FLOOD = r"""
use IO::Socket;
my $socket = IO::Socket::INET->new(Proto => "udp", PeerAddr => "127.0.0.11:53") or die;
my $start = time;
for my $number (1..$ARGV[0]) {
    my $name = join "", map { chr(length) . $_ } "n$number", "silent", "test", "";
    $socket->send(pack("n6", $number, 0x100, 1, 0, 0, 0) . $name . pack("n2", 1, 1));
    select undef, undef, undef, 0.002 unless $number % 50;
}
print time - $start + 1;
"""


@pytest.fixture
def upstream() -> Iterator[Upstream]:
    pid = os.getpid()
    address = f"127.{1 + (pid >> 16)}.{pid >> 8 & 255}.{pid & 255}"
    with upstream_server(UPSTREAM, (address, 53)) as server:
        yield server


@pytest.fixture
def cluster(terminal: Terminal, tmp_path: Path, upstream: Upstream) -> Iterator[Dev]:
    with cell_using(terminal, tmp_path, upstream.address.partition("#")[0]) as dev:
        yield dev


@contextmanager
def cell_using(terminal: Terminal, tmp_path: Path, name_server: str) -> Iterator[Dev]:
    """Run a cell whose host uses the test's DNS server."""
    resolv_conf = tmp_path / "resolv.conf"
    resolv_conf.write_text(f"nameserver {name_server}\n")
    resolv_conf.chmod(0o644)
    script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
    under = ("unshare", "--mount", "sh", "-c", script, str(resolv_conf))
    with dev_cluster(terminal, "runc", "--cells", "1", under=under) as dev:
        yield dev


def get(port: int, path: str) -> str:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=10) as response:
            return str(response.read().decode().strip())
    except urllib.error.HTTPError as error:
        error.close()
        return str(error.code)


def test_bare_names_resolve_at_any_resolver_and_hide_no_upstream_name(
    cluster: Dev, upstream: Upstream, tmp_path: Path
) -> None:
    if reason := debian.lacking(_PACKAGES):
        pytest.skip(reason)
    for name in ("corp", "com", "wiki"):
        words = ("-d", "blog", "-n", "0", "--port", "80", "--detach", "--", "true")
        cluster.run("lrp", "run", name, *words).succeeded()
    nginx.make(tmp_path / "layout", "nginx", _PACKAGES, tmp_path, page="origin")
    run("skopeo", "copy", f"oci:{tmp_path}/layout:nginx", f"oci-archive:{tmp_path}/nginx.tar")
    cluster.run("image", "import", str(tmp_path / "nginx.tar"), "--name", "nginx:1").succeeded()
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    (tmp_path / "edge.conf").write_text(EDGE)
    cluster.run(
        "compose", "-f", str(tmp_path / "compose.yaml"), "up", "-d", timeout_s=120
    ).succeeded()

    [port] = ps(cluster, "edge")[0]["net_info"]["ports"]
    for path in ("/docker", "/gateway"):
        until(f"{path} is proxied", lambda path=path: get(port["host_port"], path) == "origin")

    flood = ("--rootfs", "dir:/", "--", "perl", "-e", FLOOD, str(15 * DNS_QUERIES_PER_S_MAX))
    seconds = int(cluster.run("task", "run", "--rm", "-d", "shop", *flood).succeeded().out)
    forwarded = {name for name in upstream.names[:] if name.endswith("silent.test")}
    assert 0 < len(forwarded) <= DNS_QUERIES_PER_S_MAX * (1 + seconds)

    cluster.run("domain", "isolate", "blog", "--off").succeeded()
    full = "corp.blog.internal"
    until("blog is open", lambda: lookup(cluster, "shop", full)[full].startswith("24"))
    other = lookup(cluster, "shop", *UPSTREAM, "corp.internal", "corp")
    assert other == {**UPSTREAM, "corp.internal": "", "corp": ""}
    own = lookup(cluster, "blog", *UPSTREAM, "com")
    assert [own.pop(name)[:2] for name in ("com", "wiki")] == ["24", "24"]
    assert own.items() < UPSTREAM.items()


def test_one_failing_dns_server_does_not_block_other_domains(cluster: Dev) -> None:
    cluster.run("lrp", "run", "web", "-d", "blog", "--", "sleep", "600").succeeded()
    [hosts] = cluster.directory.glob("run/services-*/dns/scope-*.hosts")
    obstacle = hosts.with_name(f".{hosts.name}.new")
    obstacle.mkdir()  # blog's server cannot get new names
    for domain, name in (("blog", "wiki"), ("shop", "db")):
        cluster.run("lrp", "run", name, "-d", domain, "-n", "0", "--", "true").succeeded()

    assert lookup(cluster, "shop", "db")["db"].startswith("24")
    obstacle.rmdir()
    assert lookup(cluster, "blog", "wiki")["wiki"].startswith("24")


#: Sends a query without EDNS and never uses TCP, as musl before 1.2.4 does.
PLAIN_QUERY = r"""
use IO::Socket;
my $socket = IO::Socket::INET->new(Proto => "udp", PeerAddr => "127.0.0.11:53") or die;
$socket->send(pack("n6", 7, 0x100, 1, 0, 0, 0) . "\3big\4test\0" . pack("n2", 1, 1));
alarm 5;
$socket->recv(my $response, 512);
my ($id, $flags, $questions, $answers) = unpack "n4", $response;
printf "truncated=%d answers=%d ", ($flags >> 9) & 1, $answers;
print join(".", unpack "C3", substr $response, -4), "\n";
"""


@pytest.mark.ci
def test_a_name_with_many_addresses_resolves_without_tcp(
    terminal: Terminal, tmp_path: Path
) -> None:
    address = f"127.{129 + (os.getpid() >> 16)}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
    (tmp_path / "hosts").write_text("".join(f"192.0.2.{n} big.test\n" for n in range(1, 121)))
    options = [f"--listen-address={address}", f"--addn-hosts={tmp_path}/hosts", "--local=/test/"]
    options += ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces"]
    with subprocess.Popen([dnsmasq.find(), *options], stderr=subprocess.DEVNULL) as server:
        try:
            with cell_using(terminal, tmp_path, address) as dev:
                script = 'perl -e "$0"; getent hosts big.test | wc -l'
                words = ("task", "run", "--rootfs", "dir:/", "--", "sh", "-c", script, PLAIN_QUERY)
                filled = "truncated=1 answers=30 192.0.2\n"
                until("the agent fills responses", lambda: dev.run(*words).out.startswith(filled))
                assert dev.run(*words).out == f"{filled}120\n"  # a TCP client gets all addresses

                dev.run("lrp", "run", "idle", "--", "sleep", "600").succeeded()
                [pid] = container_pids(dev).values()
                dev.run("dev", "kill", "cell-1").succeeded()
                with Namespace(pid).entered():
                    until("dnsmasq answers without the agent", lambda: _plain_answer() == "")
        finally:
            server.kill()


def _plain_answer() -> str:
    return resolve(("127.0.0.11", 53), "big.test", timeout_s=1)
