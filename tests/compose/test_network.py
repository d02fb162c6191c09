"""Published ports and network modes of a Compose project, on runc and on docker.

Each cluster has its own network namespace, and a second namespace acts as an external client.
"""

import json
import shutil
import socket
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from plugins.docker.tests.dockerd import Dockerd
from tests.cluster.dev import dev_cluster
from tests.cluster.terminal import Done, Terminal
from tests.cluster.waiting import until
from tests.images.packing import run
from tests.namespaces import Namespace, new_namespace

pytestmark = pytest.mark.root

HOST = "192.0.2.1"  # the cluster's machine, as the outside sees it
OUTSIDE = "192.0.2.2"
WAIT_S = 60.0


@dataclass(frozen=True)
class EnteredTerminal(Terminal):
    under: Sequence[str] = ()

    def _done(self, command: Sequence[str], given: bytes, timeout_s: float) -> Done:
        return super()._done([*self.under, *command], given, timeout_s)


@dataclass(frozen=True)
class Site:
    terminal: Terminal
    host: Namespace
    outside: Namespace
    backend: str

    def deploy(self, project: str, services: dict[str, object], **top: object) -> Done:
        file = self.terminal.home / f"{project}.json"
        file.write_text(json.dumps({"name": project, "services": services, **top}))
        return self.terminal.run(
            "compose", "-f", str(file), "up", "-d", "--no-strict", timeout_s=120
        )

    def shell(self, project: str, service: str, script: str) -> Done:
        return self.terminal.run("exec", "-d", project, f"{service}/0", "--", "sh", "-c", script)

    def wait_for_page(self, project: str, client: str, url: str, text: str) -> None:
        def is_served() -> bool:
            return self.shell(project, client, f"wget -qO- {url}").out.strip() == text

        until(f"{client} gets {text} from {url}", is_served, WAIT_S)

    def instances(self, project: str, service: str) -> list[dict[str, str]]:
        return self.terminal.run("lrp", "ps", "-d", project, service, "-o", "json").records


@pytest.fixture(scope="module", params=["runc", "docker"])
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="net-")))
        if request.param == "docker":
            engine = Dockerd(Path(tempfile.mkdtemp(prefix="diegod-docker-")))
            stack.callback(engine.remove)
            engine.start()
            host, under = Namespace(engine.pid), engine.entered(home)
        else:
            host = stack.enter_context(new_namespace())
            under = ["nsenter", f"--target={host.pid}", "--net"]
        outside = stack.enter_context(new_namespace())
        host.connect("uplink", outside, HOST.removesuffix(".1"))
        host.run(f"ip route add default via {OUTSIDE}")
        terminal = EnteredTerminal(home, under=under)
        stack.enter_context(dev_cluster(terminal, request.param, "--cells", "2", under=under))
        _import_image(terminal)
        yield Site(terminal, host, outside, request.param)


def _import_image(terminal: Terminal) -> None:
    root, archive = terminal.home / "root", str(terminal.home / "image.tar")
    for directory in ("bin", "etc", "tmp"):
        (root / directory).mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    for name in ("sh", "httpd", "wget", "sleep", "cat", "ip", "hostname", "nc"):
        (root / "bin" / name).symlink_to("busybox")
    run("tar", "--create", "--file", archive, "--directory", str(root), ".")
    terminal.run("image", "import", archive, "--name", "box:1", "--cmd", "/bin/sh").succeeded()


def service(*, http: Sequence[int] = (), text: str = "hello", **keys: object) -> dict[str, object]:
    """Return a service that serves `text` on the `http` ports."""
    servers = [f"httpd -p {port} -h /tmp" for port in http]
    script = "; ".join([f"echo {text} > /tmp/index.html", *servers, "exec sleep 1000"])
    return {"image": "box:1", "command": ["sh", "-c", script], "mem_limit": "32m", **keys}


def network_of(instance: dict[str, Any]) -> Namespace:
    """Return an instance's namespace. Tests open UDP servers in it, because busybox has none."""
    wanted = {  # the cluster of another test can have the same guid
        f"CF_INSTANCE_GUID={instance['instance_guid']}".encode(),
        f"CF_INSTANCE_INTERNAL_IP={instance['net_info']['instance_address']}".encode(),
    }
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            is_main = (process / "cmdline").read_bytes().startswith(b"sleep")
            if is_main and wanted <= {*(process / "environ").read_bytes().split(b"\0")}:
                return Namespace(int(process.name))
    raise AssertionError(f"no process of {instance}")


def get(client: Namespace, address: str, port: int) -> str:
    """Return the page, or "" if there is none."""
    with client.entered(), suppress(OSError), socket.create_connection((address, port), 2) as http:
        http.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return http.makefile().read().rpartition("\n\n")[2].strip()
    return ""


def answers(sender: socket.socket, port: int, server: Namespace, inside: int) -> bool:
    """Whether a datagram arrives with its own source, and the reply comes from the host's port."""
    with server.socket() as receiver, suppress(OSError):
        receiver.bind(("", inside))
        sender.sendto(b"request", (HOST, port))
        source = receiver.recvfrom(16)[1]
        receiver.sendto(b"reply", source)
        return source[0] == OUTSIDE and sender.recvfrom(16) == (b"reply", (HOST, port))
    return False


def wait_for_page(client: Namespace, address: str, port: int, text: str = "hello") -> None:
    until(f"{text} at {address}:{port}", lambda: get(client, address, port) == text, WAIT_S)


def test_each_port_is_published_as_specified_and_survives_an_update(site: Site) -> None:
    last = 15999
    ports = [
        *("8080:80", "127.0.0.1:13000:81", "[::1]:13001:81", f"{HOST}:13002:81"),
        *("5353:53/udp", "5353:80", f"15000-{last}:15000-{last}/udp", "17000-17039:18000-18039"),
    ]

    def deploy(text: str) -> None:
        web = service(http=[80, 81, 18039], text=text, ports=ports)
        site.deploy("ports", {"web": web}).succeeded()

    with site.outside.socket() as sender:
        sender.sendto(b"early", (HOST, 5353))  # the kernel now tracks this sender
        deploy("hello")
        wait_for_page(site.host, "localhost", 8080)
        for address, port in (("127.0.0.1", 13000), ("::1", 13001), (HOST, 13002)):
            wait_for_page(site.host, address, port)
        for port in (13002, 5353, 17039):
            wait_for_page(site.outside, HOST, port)
        wait_for_page(site.host, "127.0.0.1", 17039)
        (row,) = site.instances("ports", "web")
        until("a single UDP port", lambda: answers(sender, 5353, network_of(row), 53))
        until("a range of UDP ports", lambda: answers(sender, last, network_of(row), last))
        assert not any(get(each, HOST, 13000) for each in (site.host, site.outside))
        assert not any(get(site.host, "127.0.0.1", port) for port in (13001, 13002))
        assert 81 not in [each["container_port"] for each in row["net_info"]["ports"]]

        deploy("again")
        wait_for_page(site.host, "127.0.0.1", 13000, "again")
        (new,) = site.instances("ports", "web")
        until("the same sender", lambda: answers(sender, 5353, network_of(new), 53))

    for taken in ("127.0.0.1:13000:80", "15010:53/udp", "127.0.0.1:8080:80", "17001:80"):
        rival = site.deploy("rival", {"app": service(ports=[taken])})
        assert rival.status == 4, rival.shown
        assert "published by web in domain ports" in rival.err
    site.deploy("rival", {"app": service(http=[80], ports=["127.0.0.2:13000:80"])}).succeeded()
    wait_for_page(site.host, "127.0.0.2", 13000)


@pytest.mark.parametrize("port", ["19000:80", "127.0.0.1:19000:80"])
def test_a_port_of_a_host_process_is_reported_before_anything_is_stored(
    site: Site, port: str
) -> None:
    with site.host.socket(socket.SOCK_STREAM) as process:
        process.bind(("127.0.0.1", 19000))
        process.listen()
        done = site.deploy("busy", {"app": service(ports=[port])})
    assert done.status == 4, done.shown
    assert "19000 is already used by a process" in done.err


def test_a_service_follows_the_owner_of_its_network_and_stays_isolated(site: Site) -> None:
    def deploy(version: str) -> None:
        services = {
            "app": service(http=[80], network_mode="service:vpn"),
            "vpn": service(text=version, ports=["127.0.0.1:14000:80"], networks=["back"]),
            "db": service(http=[80], text="data", networks=["back"]),
            "other": service(http=[80]),
            "offline": service(http=[80], text="alone", network_mode="none"),
            "visitor": service(network_mode="container:shared-offline-1"),
        }
        site.deploy("shared", services, networks={"back": None}).succeeded()

    def page(client: str, url: str) -> str:
        return site.shell("shared", client, f"wget -qO- {url}").out.strip()

    deploy("one")
    wait_for_page(site.host, "127.0.0.1", 14000)
    for client, url, text in (
        *(("db", "vpn", "hello"), ("app", "db", "data"), ("vpn", "127.0.0.1", "hello")),
        *(("other", "127.0.0.1", "hello"), ("visitor", "127.0.0.1", "alone")),
    ):
        site.wait_for_page("shared", client, url, text)
    (vpn,), (other,) = site.instances("shared", "vpn"), site.instances("shared", "other")
    assert not page("other", vpn["net_info"]["instance_address"])
    assert not page("app", other["net_info"]["instance_address"])
    assert "eth0" not in site.shell("shared", "visitor", "ip link").succeeded().out
    attached = ("task", "run", "-d", "shared", "--network", "container:vpn")
    assert site.terminal.run(*attached, "--", "wget", "-qO-", "127.0.0.1").out == "hello\n"

    deploy("two")
    wait_for_page(site.host, "127.0.0.1", 14000)
    drained = site.instances("shared", "vpn")[0]["cell_id"]
    try:
        site.terminal.run("cell", "drain", drained, timeout_s=120).succeeded()
        wait_for_page(site.host, "127.0.0.1", 14000)
        (vpn,), (app,) = site.instances("shared", "vpn"), site.instances("shared", "app")
        assert app["cell_id"] == vpn["cell_id"] != drained
        assert app["crash_count"] == 0
    finally:
        for cell in ("cell-1", "cell-2"):
            site.terminal.run("cell", "uncordon", cell).succeeded()


def test_the_host_network_has_routes_names_and_checks(site: Site) -> None:
    cells = ("--cell", "cell-1", "--cell", "cell-2")
    site.terminal.run(
        "config", "set", "grants", "--domain", "home", *cells, "host-network"
    ).succeeded()
    check = {"test": ["CMD", "wget", "-qO-", "127.0.0.1:8123"], "interval": "1s"}
    services = {
        "hub": service(http=[8123], network_mode="host", expose=[8123], healthcheck=check),
        "db": service(http=[80], text="data", ports=["127.0.0.1:15432:80"]),
    }
    site.deploy("home", services).succeeded()
    wait_for_page(site.outside, HOST, 8123)
    site.wait_for_page("home", "hub", "localhost:15432", "data")
    site.wait_for_page("home", "db", "hub:8123", "hello")
    assert site.shell("home", "hub", "hostname").out.strip() == socket.gethostname()
    route = ("lrp", "update", "-d", "home", "hub", "--publish", "18123")
    site.terminal.run(*route).succeeded()
    wait_for_page(site.host, "127.0.0.1", 18123)


def test_explain_agrees_with_real_connections_in_every_network_mode(site: Site) -> None:
    grant = ("--domain", "modes", "--cell", "cell-1", "host-network")
    site.terminal.run("config", "set", "grants", *grant).succeeded()
    services = {
        "plain": service(http=[8201]),
        "owner": service(http=[8202], networks=["default", "back"]),
        "guest": service(http=[8203], network_mode="service:owner"),
        "hidden": service(http=[8204], networks=["back"]),
        "offline": service(http=[8205], network_mode="none"),
        "host": service(http=[8206, 8207], network_mode="host", expose=[8206]),
    }
    site.deploy("modes", services, networks={"back": None}).succeeded()
    reachable = [("plain", "owner:8203"), ("guest", "hidden:8204"), ("plain", "host:8206")]
    unreachable = [
        *(("plain", "guest:8203"), ("plain", "offline:8205"), ("plain", "host:8207")),
        *(("offline", "plain:8201"), ("host", "plain:8201"), ("plain", "hidden:8204")),
    ]

    def explained(source: str, to: str) -> Done:
        return site.terminal.run("explain", "-d", "modes", source, "--to", to)

    for source, to in reachable:
        site.wait_for_page("modes", source, to, "hello")
        explained(source, to).succeeded()
    for source, to in unreachable:
        assert site.shell("modes", source, f"wget -qO- {to}").status != 0, (source, to)
        assert "cannot reach" in explained(source, to).out, (source, to)


def test_other_domains_do_not_reach_the_published_port_of_an_isolated_domain(site: Site) -> None:
    long_syntax = {"target": 80, "published": 16000, "mode": "host"}
    services = {"web": service(http=[80], ports=[long_syntax]), "peer": service()}
    site.deploy("closed", services).succeeded()
    site.deploy("open", {"client": service()}).succeeded()
    request = f"wget -qO- {HOST}:16000"
    until("the port is open", lambda: site.shell("open", "client", request).out == "hello\n")
    site.terminal.run("domain", "isolate", "closed").succeeded()
    until("the port is closed", lambda: site.shell("open", "client", request).status)
    until("its own domain connects", lambda: site.shell("closed", "peer", request).out == "hello\n")
    assert get(site.outside, HOST, 16000) == "hello"


def test_an_internal_network_has_no_external_access(site: Site) -> None:
    services = {
        "db": service(http=[80], text="data", networks=["back"]),
        "web": service(http=[80], networks=["back", "default"]),
    }
    site.deploy("inner", services, networks={"back": {"internal": True}}).succeeded()
    with site.outside.socket(socket.SOCK_STREAM) as server:
        server.bind((OUTSIDE, 9000))
        server.listen()
        connect = f"nc -w 5 {OUTSIDE} 9000 -e /bin/busybox true"
        assert site.shell("inner", "web", connect).status == 0
        assert "refused" in site.shell("inner", "db", connect).err
    site.wait_for_page("inner", "db", "web", "hello")
