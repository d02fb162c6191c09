"""Runs typical Docker images by name, such as a real nginx from a real registry."""

import shutil
import socket
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.dev import Dev
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until
from tests.cluster.workloads.test_lrps import ps, rm
from tests.images import debian, nginx, redis, registry
from tests.images.packing import run
from tests.images.registry import PASSWORD, USER, Registry

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.skipif(registry.program() is None, reason="needs docker-registry"),
]
ON_RUNC = pytest.mark.parametrize("dev", ["runc"], indirect=True)
_WRONG = b"a-password-that-no-log-may-have"
_PACKAGES = Path(__file__).parents[3] / ".cache/packages"


@pytest.fixture(scope="module")
def images(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Registry, Path]]:
    """A registry, and the layout with two builds of one nginx."""
    folder = tmp_path_factory.mktemp("images")
    if reason := debian.lacking(_PACKAGES):
        pytest.skip(reason)
    for build in ("one", "two"):
        nginx.make(folder / "layout", build, _PACKAGES, folder, page=build)
    with registry.running(folder / "registry") as open_to_all:
        yield open_to_all, folder / "layout"


def _answer(dev: Dev, name: str) -> str:
    (port,) = ps(dev, name)[0]["net_info"]["ports"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port['host_port']}/", timeout=5) as reply:
        return reply.read().decode().strip()


@ON_RUNC
@pytest.mark.ci
def test_an_lrp_keeps_its_image_digest_until_a_restart_with_pull(dev, images) -> None:
    at, layout = images
    at.push(f"oci:{layout}:one", "nginx:1.22")
    name = f"{at.address}/nginx:1.22"
    dev.run("lrp", "run", "nginx", "--image", name, "--port", "80").succeeded()
    assert _answer(dev, "nginx") == "one"
    assert f"docker://{name}@sha256:" in dev.run("lrp", "show", "nginx", "-o", "yaml").out
    log = dev.run("logs", "nginx").succeeded()
    assert "entry point: nginx -g daemon off;" in log.out
    assert '"GET / HTTP/1.1" 200' in log.out

    at.push(f"oci:{layout}:two", "nginx:1.22")
    dev.run("lrp", "restart", "nginx").succeeded()
    assert _answer(dev, "nginx") == "one"
    dev.run("lrp", "restart", "nginx", "--pull").succeeded()
    assert _answer(dev, "nginx") == "two"
    again = dev.run("lrp", "run", "nginx", "--image", name, "--port", "80").succeeded()
    assert "no change" in again.err
    rm(dev, "nginx")


@ON_RUNC
def test_a_task_passes_its_arguments_to_the_entry_point(dev, images) -> None:
    at, layout = images
    at.push(f"oci:{layout}:one", "nginx:task")
    name = f"{at.address}/nginx:task"
    done = dev.run("task", "run", "--image", name, "--", "sh", "-c", "echo $NGINX_VERSION; exit 3")
    assert (done.status, done.out) == (
        3,
        "entry point: sh -c echo $NGINX_VERSION; exit 3\n1.22.1\n",
    )
    done = dev.run(
        "task", "run", "--image", name, "--entrypoint", "/bin/echo", "--", "just", "this"
    )
    assert (done.status, done.out) == (0, "just this\n")


def _ask_redis(dev: Dev, name: str, *commands: str) -> list[str]:
    """Send commands to Redis, and return the replies without array and length headers."""
    (port,) = ps(dev, name)[0]["net_info"]["ports"]
    with socket.create_connection(("127.0.0.1", port["host_port"]), 5) as redis_there:
        redis_there.sendall("".join(f"{each}\r\n" for each in (*commands, "QUIT")).encode())
        answers = redis_there.makefile().read().splitlines()
    return [line for line in answers if line[0] not in "*$"]


@ON_RUNC
def test_redis_runs_as_its_own_user_and_writes_only_to_its_volume(dev, images) -> None:
    """The entry point passes arguments that start with a dash to redis-server."""
    at, layout = images
    redis.make(layout, "redis", _PACKAGES, layout.parent)
    at.push(f"oci:{layout}:redis", "redis:7")
    wanted = ("lrp", "run", "redis", "--image", f"{at.address}/redis:7", "--port", "6379")
    words = (*redis.OPEN_TO_OTHERS, "--databases", "3")
    dev.run(*wanted, "--read-only", "--", *words).succeeded()
    log = dev.run("logs", "redis").succeeded().out
    assert "entry point: redis: redis-server --protected-mode no --databases 3" in log
    asked = ("SET a b", "GET a", "SAVE", "CONFIG GET dir", "CONFIG GET databases")
    answers = ["+OK", "b", "+OK", "dir", "/data", "databases", "3", "+OK"]
    assert _ask_redis(dev, "redis", *asked) == answers
    rm(dev, "redis")


@ON_RUNC
def test_a_missing_image_is_rejected_before_anything_is_stored(dev, images) -> None:
    at, _ = images
    done = dev.run("lrp", "run", "typo", "--image", f"{at.address}/ngnix", "--port", "80")
    assert done.status != 0
    assert f"docker://{at.address}/ngnix" in done.err
    assert "image not found" in done.err
    assert dev.run("lrp", "ls", "-o", "json").succeeded().out.count("typo") == 0


@ON_RUNC
def test_a_private_image_requires_a_valid_registry_login(dev, images, tmp_path) -> None:
    _, layout = images
    run("umoci", "config", "--image", f"{layout}:one", "--tag", "ours", "--config.label=of=ours")
    with registry.running(tmp_path / "secured", is_secured=True) as at:
        at.push(f"oci:{layout}:ours", "nginx:1", f"--dest-creds={USER}:{PASSWORD}")
        login = ("registry", "login", at.address, "-u", USER)
        wanted = ("lrp", "run", "ours", "--image", f"{at.address}/nginx:1", "--port", "80")
        dev.run(*login, given=_WRONG).succeeded()
        refused = dev.run(*wanted)
        assert refused.status != 0
        assert f"denied access to the image. Run diegod registry login {at.address}" in refused.err
        dev.run(*login, given=PASSWORD.encode()).succeeded()
        dev.run(*wanted).succeeded()
        assert _answer(dev, "ours") == "one"
        logs = [log.read_bytes() for log in dev.directory.glob("parts/*/log")]
        assert logs
        assert not [log for log in logs if _WRONG in log]
        dev.run("registry", "logout", at.address).succeeded()
        assert dev.run("lrp", "restart", "ours", "--pull").status != 0
        assert at.address not in dev.run("registry", "ls").succeeded().out
    rm(dev, "ours")


@ON_RUNC
def test_an_image_stays_cached_and_cannot_be_removed_while_in_use(dev, images) -> None:
    at, layout = images
    run("umoci", "config", "--image", f"{layout}:one", "--tag", "kept", "--config.label=of=kept")
    at.push(f"oci:{layout}:kept", "nginx:kept")
    name = f"{at.address}/nginx:kept"
    cells = dev.run("cell", "ls", "-o", "name").succeeded().out.split()
    pulled = dev.run("image", "pull", name).succeeded()
    assert pulled.err.count(f"pulled docker://{name}") == len(cells)
    other = f"{at.address}/nginx:other"
    at.push(f"oci:{layout}:kept", "nginx:other")
    dev.run("image", "pull", other, "--cell", cells[0]).succeeded()
    listed = dev.run("image", "ls", "--cell", cells[0]).succeeded().out
    assert f"docker://{name}, docker://{other} " in listed
    dev.run("lrp", "run", "kept", "--image", name, "--port", "80").succeeded()
    refused = dev.run("image", "rm", name)
    assert refused.status == 4
    assert "by kept/0" in refused.err
    assert _answer(dev, "kept") == "one"
    rm(dev, "kept")
    # The instance's row is deleted shortly before the cell releases the image.
    until("the image can be removed", lambda: dev.run("image", "rm", name).status == 0)
    assert dev.run("image", "show", name).status == 3


DOCKERFILE = """\
FROM scratch
COPY * /bin/
ARG WHO
RUN ["/bin/busybox", "--install", "/bin"]
ENV WHO=$WHO
HEALTHCHECK --interval=1s CMD test -e /healthy
CMD ["sh", "-c", "echo built for $WHO; touch /healthy; sleep 100"]
"""


def _builder(dev: Dev, folder: Path) -> Terminal:
    """Return a terminal whose buildah stores its layers in the test's temporary directory.

    It uses chroot isolation, because buildah's separate networks for build steps would leave rules
    in the host's firewall.
    """
    storage = folder / "storage.conf"
    places = f'runroot = "{folder}/run"\ngraphroot = "{folder}/graph"\n'
    storage.write_text(f'[storage]\ndriver = "vfs"\n{places}')
    # Recent versions raise these limits by default, which root can't do inside a container.
    limits = folder / "containers.conf"
    limits.write_text('[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n')
    return dev.terminal.with_environ(
        CONTAINERS_STORAGE_CONF=str(storage),
        CONTAINERS_CONF_OVERRIDE=str(limits),
        BUILDAH_ISOLATION="chroot",
    )


@ON_RUNC
def test_a_dockerfile_is_built_into_a_cluster_image(dev, tmp_path) -> None:
    folder, user = tmp_path / "shop", _builder(dev, tmp_path)
    folder.mkdir()
    (folder / "Dockerfile").write_text(DOCKERFILE)
    shutil.copy(str(shutil.which("busybox")), folder / "busybox")
    dev.run("bbs", "snapshot", "save", str(folder / "state")).succeeded()
    user.run("image", "build", str(folder), "-t", "built:1", "--build-arg", "WHO=us").succeeded()
    dev.run("lrp", "run", "built", "--image", "built:1").succeeded()
    assert dev.run("logs", "built").succeeded().out == "built for us\n"
    dev.run(
        "exec", "built", "--", "test", "-e", "/bin/Dockerfile", "-a", "!", "-e", "/bin/state"
    ).succeeded()
    rm(dev, "built")
    dev.run("image", "forget", "built:1").succeeded()
    faulty = user.run("image", "build", str(folder), "-t", "built:1", "-f", "/nowhere")
    assert faulty.status == 1
    assert "diegod: buildah build exited with status" in faulty.err


@ON_RUNC
def test_two_cells_pull_from_the_registry_only_once(dev, images) -> None:
    at, layout = images
    run("umoci", "config", "--image", f"{layout}:one", "--tag", "shared", "--author=shared")
    name = at.push(f"oci:{layout}:shared", "shared:1")
    for cell_id in ("cell-1", "cell-2"):
        dev.run("image", "pull", name, "--cell", cell_id).succeeded()
    assert at.log.read_text().count('"GET /v2/shared/manifests/') == 1
