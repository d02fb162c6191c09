"""A one-machine cluster that is set up as the manual describes, with its client on this host.

`machine.py` has the commands for QEMU and its guest agent.
"""

import tarfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.process.ports import free_ports
from tests.cluster.terminal import Done, Terminal, new_terminal
from tests.cluster.waiting import until
from tests.images import redis, sql_shells
from tests.vm.machine import Forward, Machine

ROOT = Path(__file__).parents[2]
#: The timeout for starting a cluster or a container, in an emulated machine on a busy host.
PATIENCE_S = 1800.0
#: The timeout for one API call of a command. It is normally 5 s.
_CALL_S = 120

#: Far below the memory of the machine, so that the limit of the cell is reached first.
CELL_MEMORY_MB = 320

_API_PORT = 8889
#: The source address of the forwarded connections.
_QEMU_HOST = "10.0.2.2"
_CONTAINER_PORTS = range(61000, 61016)
_SETTINGS = f"""\
roles = ["bbs", "brain", "cell"]

[cluster]
name = "vm"
endpoints = ["127.0.0.1:{_API_PORT}"]

[node]
id = "one"
advertise = "127.0.0.1"
bind = "0.0.0.0"
data_dir = "/var/lib/diegod"

[tls]
dir = "/etc/diegod/tls"

[cell]
memory_mb = {CELL_MEMORY_MB}
host_ports = "{_CONTAINER_PORTS[0]}-{_CONTAINER_PORTS[-1]}"
"""

#: The root file system of `tests.images.sql_shells` in the machine.
SQL_ROOTFS = "/srv/sql"
#: The systemd unit and the data directory of each cell. Only the first is enabled at the start.
CELL_UNITS = {"one": "diegod-cell", "two": "diegod-cell-two"}
DATA_DIRECTORIES = {"one": "/var/lib/diegod/cell", "two": "/var/lib/diegod-two"}
_SECOND_PORTS = range(61016, 61032)
_SECOND_SETTINGS = f"""\
roles = ["cell"]

[cluster]
name = "vm"
endpoints = ["127.0.0.1:{_API_PORT}"]

[node]
id = "two"
advertise = "127.0.0.1"
bind = "0.0.0.0"
data_dir = "{DATA_DIRECTORIES["two"]}"
run_dir = "/run/diegod-two"

[tls]
dir = "/etc/diegod-two/tls"

[telemetry]
metrics = ""

[cell]
port = 1802
memory_mb = {CELL_MEMORY_MB}
host_ports = "{_SECOND_PORTS[0]}-{_SECOND_PORTS[-1]}"
"""


@dataclass(frozen=True)
class Site:
    machine: Machine
    user: Terminal
    forwards: Sequence[Forward]

    def run(self, *arguments: str, given: bytes = b"", timeout_s: float = PATIENCE_S) -> Done:
        """Run `diegod ARGUMENTS…` on this host."""
        end = arguments.index("--") if "--" in arguments else len(arguments)
        command = (*arguments[:end], "--request-timeout", f"{_CALL_S}s", *arguments[end:])
        return self.user.run(*command, given=given, timeout_s=max(timeout_s, PATIENCE_S))

    def port_here(self, port: int) -> int:
        return next(forward.here for forward in self.forwards if forward.there == port)


@contextmanager
def site(folder: Path, package: Path) -> Iterator[Site]:
    user = new_terminal(folder / "home")
    forwards = _free_forwards((_API_PORT, *_CONTAINER_PORTS, *_SECOND_PORTS))
    machine = Machine(folder, forwards, luggage=_luggage(folder, user, package))
    found = Site(machine, user, forwards)
    try:
        machine.switch_on()
        # The settings come second. If the package finds them, it starts the units without a store.
        machine.run("tar -xf /dev/vdb -C / root/diegod.deb").succeeded()
        machine.run("apt-get install -qq -y /root/diegod.deb", timeout_s=PATIENCE_S).succeeded()
        machine.run("tar --numeric-owner -xf /dev/vdb -C / --exclude root/diegod.deb").succeeded()
        machine.run("diegod bbs init").succeeded()
        machine.run("systemctl enable --now diegod-control diegod-cell").succeeded()
        address = ("--address", f"127.0.0.1:{found.port_here(_API_PORT)}", "--cert", "alice")
        user.run("context", "add", "vm", *address).succeeded()
        until("a cell", lambda: found.run("cell", "ls", "-o", "json").out, PATIENCE_S)
        found.run("config", "set", "host-port-clients", _QEMU_HOST).succeeded()
        yield found
    finally:
        machine.cut_power()
        print(machine.console[-4000:])


def add_redis(to: Site, folder: Path) -> None:
    """Import the image `redis` from a file, without a registry."""
    redis.make(folder / "layout", "redis", ROOT / ".cache/packages", folder)
    archive = f"{folder}/redis.tar"
    to.user.shell(f"skopeo copy -q oci:{folder}/layout:redis oci-archive:{archive}").succeeded()
    to.run("image", "import", archive, "--name", "redis").succeeded()


def _luggage(folder: Path, user: Terminal, package: Path) -> Path:
    """Bundle the files that a new machine needs: the package, settings and certificates."""
    roles = ("--role", "bbs", "--role", "brain", "--role", "cell")
    names = ("--host", "127.0.0.1", "--host", "localhost")
    for command in (
        ("init", "--cluster", "vm", "--dir", "ca"),
        ("csr", *roles, "--id", "one", *names, "--dir", "tls"),
        ("sign", "--dir", "ca", "tls/bbs.csr", "tls/brain.csr", "tls/cell.csr"),
        ("issue", "user", "alice", "--dir", "ca", "--out", "alice"),
    ):
        user.run("ca", *command).succeeded()
    (user.home / "diegod.toml").write_text(_SETTINGS)
    with tarfile.open(folder / "luggage.tar", "w") as luggage:
        luggage.add(package, "root/diegod.deb")
        luggage.add(user.home / "diegod.toml", "etc/diegod/diegod.toml")
        luggage.add(user.home / "ca/ca.crt", "etc/diegod/tls/ca.crt")
        luggage.add(user.home / "tls", "etc/diegod/tls")
        _add_second_cell(luggage, user)
        sql_shells.create_root(folder / "sql", ROOT / ".cache/packages")
        luggage.add(folder / "sql", SQL_ROOTFS)
    return folder / "luggage.tar"


def _add_second_cell(luggage: tarfile.TarFile, user: Terminal) -> None:
    request = ("csr", "--role", "cell", "--id", "two", "--host", "127.0.0.1", "--dir", "two/tls")
    user.run("ca", *request).succeeded()
    user.run("ca", "sign", "--dir", "ca", "two/tls/cell.csr").succeeded()
    (user.home / "two/diegod.toml").write_text(_SECOND_SETTINGS)
    unit = (ROOT / "packaging/systemd/diegod-cell.service").read_text()
    for text in ("/etc/diegod", "RuntimeDirectory=diegod"):
        unit = unit.replace(text, f"{text}-two")
    (user.home / "unit").write_text(unit)
    luggage.add(user.home / "two", "etc/diegod-two")
    luggage.add(user.home / "ca/ca.crt", "etc/diegod-two/tls/ca.crt")
    luggage.add(user.home / "unit", f"etc/systemd/system/{CELL_UNITS['two']}.service")


def _free_forwards(ports: Sequence[int]) -> list[Forward]:
    """Return port forwards that use free loopback ports on this host."""
    return [Forward(free, port) for free, port in zip(free_ports(len(ports)), ports, strict=True)]
