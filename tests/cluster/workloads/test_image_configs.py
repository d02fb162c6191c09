"""An image's configuration applies as in Docker, even if its values are unusual."""

import shutil
from collections.abc import Callable, Iterator

import pytest

from diegod.cellruntime.images import tools
from tests.cluster.waiting import until
from tests.cluster.workloads.test_lrps import ps, rm
from tests.images.packing import pack, run

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]
SERVES = [f"--config.cmd={word}" for word in ("httpd", "-f", "-p", "8081", "-h", "/www")]
EXPOSES = ["--config.exposedports=9000-9001/tcp", "--config.exposedports=8081/tcp"]


@pytest.fixture
def imported(dev, tmp_path) -> Iterator[Callable[..., None]]:
    """A function that imports busybox under a name, configured with the given umoci options."""
    root, names = tmp_path / "root", set()
    for folder in ("bin", "www"):
        (root / folder).mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    for program in ("sh", "httpd", "echo", "sleep"):
        (root / "bin" / program).symlink_to("busybox")
    (root / "www/index.html").write_text("here\n")

    def put(name, *config):
        layout, archive = tmp_path / "layout", tmp_path / "image.tar"
        shutil.rmtree(layout, ignore_errors=True)
        pack(layout, name, root, *config)
        run("tar", "--create", "--file", str(archive), "--directory", str(layout), ".")
        dev.run("image", "import", str(archive), "--name", name).succeeded()
        names.add(name)

    yield put
    for name in names:
        dev.run("image", "forget", name)


def test_a_task_fails_with_a_reason_if_its_image_has_no_command(dev, imported):
    imported("mute")
    assert "is an imported image, stored on" in dev.run("image", "show", "mute").err
    done = dev.run("task", "run", "--image", "mute")
    assert done.status == 125, done.shown
    assert "has no default command" in done.err, done.shown
    assert "diegod image forget mute" in dev.run("image", "rm", "mute").succeeded().err


def test_an_entry_point_can_be_cleared(dev, imported):
    imported("echoes", "--config.entrypoint=echo", "--config.workingdir=www")
    words = ("--entrypoint", "", "sh", "-c", 'pwd; busybox env | busybox grep -c "^HOSTNAME=."')
    assert dev.run("task", "run", "--image", "echoes", *words).succeeded().out == "/www\n1\n"


@pytest.mark.parametrize(("said", "number"), [("10", 10), ("SIGRTMIN+3", 37)])
def test_the_process_receives_the_stop_signal_of_its_image(dev, imported, said, number):
    imported("heeds", f"--config.stopsignal={said}")
    script = f"trap 'echo heard; exit' {number}; echo waits; while :; do sleep 0.1; done"
    name = f"heeds-{number}"
    dev.run("lrp", "run", name, "--image", "heeds", "--", "sh", "-c", script).succeeded()
    try:
        dev.run("lrp", "restart", name).succeeded()
        logs = ("logs", f"{name}/0", "--previous")
        until("its trap has fired", lambda: "heard" in dev.run(*logs).out)
    finally:
        rm(dev, name)


def test_a_route_uses_the_lowest_port_that_the_image_exposes(dev, imported):
    imported("unsaid", *SERVES)
    refused = dev.run("lrp", "run", "exposer", "--image", "unsaid", "--route", "e.localhost")
    assert refused.status == 2
    assert "--route needs a container port" in refused.err
    imported("exposer", *SERVES, *EXPOSES)
    dev.run("lrp", "run", "exposer", "--image", "exposer", "--route", "e.localhost").succeeded()
    try:
        (row,) = ps(dev, "exposer")
        assert [port["container_port"] for port in row["net_info"]["ports"]] == [8081]
    finally:
        rm(dev, "exposer")


def test_a_compose_service_is_reachable_on_its_images_exposed_port(dev, imported, tmp_path):
    imported("backend", *SERVES, *EXPOSES)
    file = tmp_path / "compose.yaml"
    file.write_text("name: exposed\nservices: {backend: {image: backend, mem_limit: 32m}}\n")
    up = ("compose", "-f", str(file), "up", "-d", "--verbose")
    try:
        assert "exposes port 8081, 9000, 9001" in dev.run(*up).succeeded().err
        asked = ("wget", "-qO-", "http://backend:8081/index.html")
        assert dev.run("task", "run", "-d", "exposed", "--", *asked).succeeded().out == "here\n"
        again = dev.run(*up).succeeded().err
        assert ("backend: no change" in again, "fetching" in again) == (True, False), again
    finally:
        dev.run("lrp", "rm", "backend", "-y")
        dev.run("domain", "rm", "exposed", "-y")
