"""One server with Debian's arm64 installs the package, and runs tasks and a routed service.

The commands run in the machine, so the client also runs on Arm.
"""

import shutil
import tarfile
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.process.ports import free_ports
from tests.cluster.terminal import Done
from tests.cluster.waiting import until
from tests.images import packing
from tests.needs import run_tool
from tests.repo import tree
from tests.vm.arm_package import arm_package
from tests.vm.machine import ARM64, Forward, Machine
from tests.vm.site import PATIENCE_S

#: The address is the one that QEMU assigns, and the roles are those of `diegod machine init`.
_INIT = "init arm --host 10.0.2.15 --role bbs --role cell --role router"
#: Perl is linked dynamically, and can make any system call.
_IMAGE_FILES = (
    *("bin/busybox", "usr/bin/perl", "lib/ld-linux-aarch64.so.1"),
    *(f"lib/aarch64-linux-gnu/{name}" for name in ("libc.so.6", "libm.so.6", "libcrypt.so.1")),
)
_KEYCTL = 219  # its number on x86-64 is 250


@dataclass(frozen=True)
class Server:
    machine: Machine
    http_port: int

    def diegod(self, arguments: str) -> Done:
        return self.machine.run(f"HOME=/root diegod {arguments}", timeout_s=PATIENCE_S)

    def get(self, host: str) -> str:
        """Request a page through the router. Return "" if that fails."""
        url = f"http://127.0.0.1:{self.http_port}/"
        try:
            request = urllib.request.Request(url, headers={"Host": host})
            with urllib.request.urlopen(request, timeout=60) as response:
                return str(response.read().decode())
        except OSError:
            return ""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    run_tool("emulate.sh", "sh", str(tree.ROOT / "tools/vm.sh"), "arm64")
    directory = tmp_path_factory.mktemp("arm")
    with tarfile.open(directory / "luggage.tar", "w") as luggage:
        luggage.add(arm_package(directory), "diegod.deb")
        for architecture in ("arm64", "amd64"):
            luggage.add(_image_archive(directory, architecture), f"{architecture}.tar")
    [port] = free_ports(1)
    machine = Machine(directory, [Forward(port, 80)], directory / "luggage.tar", ARM64)
    found = Server(machine, port)
    try:
        machine.switch_on()
        machine.run("tar -xf /dev/vdb -C /root").succeeded()
        machine.run("apt-get install -qq -y /root/diegod.deb", timeout_s=PATIENCE_S).succeeded()
        found.diegod(_INIT).succeeded()
        found.diegod("image import /root/arm64.tar --name tools").succeeded()
        yield found
    finally:
        machine.cut_power()
        print(machine.console[-4000:])


def _image_archive(directory: Path, architecture: str) -> Path:
    """Create an image of the machine's own programs that declares this architecture."""
    root, archive = directory / architecture, directory / f"{architecture}.tar"
    for name in _IMAGE_FILES:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ARM64.image / "root" / name, root / name)
    packing.write_file(root, "www/index.html", "hello from Arm")
    packing.pack(directory / "layout", architecture, root, f"--architecture={architecture}")
    source = f"oci:{directory}/layout:{architecture}"
    packing.run("skopeo", "copy", "-q", source, f"oci-archive:{archive}")
    return archive


def test_the_host_meets_the_requirements(server: Server) -> None:
    server.diegod("doctor").succeeded()
    cell = server.diegod("cell ls -o json").succeeded().record["cell"]
    assert (cell["arch"], cell["backend"]) == ("arm64", "runc")


def test_a_task_returns_its_output_and_exit_status(server: Server) -> None:
    done = server.diegod("task run sh -c 'uname -m; exit 3'")
    assert (done.out, done.status) == ("aarch64\n", 3), done.shown


def test_seccomp_denies_a_system_call_by_its_number_on_arm(server: Server) -> None:
    script = f"perl -e 'syscall({_KEYCTL}, 0, 0, 0, 0, 0); print $!'"
    assert server.machine.run(script).out != "Operation not permitted"
    done = server.diegod(f"task run --image tools -- {script}").succeeded()
    assert done.out.strip() == "Operation not permitted"


def test_the_router_serves_a_service_from_an_arm_image(server: Server) -> None:
    options = "--image tools -p 8080 --check http:8080/ --route web.example.com"
    server.diegod(f"lrp run web {options} -- busybox httpd -f -p 8080 -h /www").succeeded()
    page = until("the route", lambda: server.get("web.example.com"), PATIENCE_S)
    assert page == "hello from Arm"
    by_name = server.diegod("task run wget -q -O - http://web:8080/").succeeded()
    assert by_name.out.strip() == page
    assert server.diegod("exec web -- busybox uname -m").succeeded().out == "aarch64\n"


def test_an_image_for_x86_is_rejected_with_both_platforms(server: Server) -> None:
    server.diegod("image import /root/amd64.tar --name other").succeeded()
    done = server.diegod("task run --image other -- busybox true")
    assert done.status == 125, done.shown
    assert "linux/amd64" in done.err
    assert "linux/arm64" in done.err
