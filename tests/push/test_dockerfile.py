"""An operator of one domain pushes Dockerfiles, to a builder cell and with a local buildah."""

import json
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from diegod.rootfs.busybox import build_busybox
from tests.cluster import ready_program
from tests.cluster.interactive import on_a_terminal
from tests.cluster.terminal import PROGRAM, Done, Terminal, ended
from tests.cluster.waiting import until
from tests.images import buildah, registry
from tests.images.packing import pack, run
from tests.push import base_images
from tests.push.cluster import PushCluster, push_cluster
from tests.push.forge import dev_forge
from tests.push.git_app import GitApp
from tests.push.workspaces import manifest

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

TOKEN = "t0ken-for-the-build"
GRANT = ("grants", "--domain", "shop", "--cell", "cell-2", "builder")
SECRET = ("--build-secret", "build/token=TOKEN")
DOCKERFILE = """\
ARG VERSION=1
FROM busybox:${VERSION} AS build
ARG GREETING
RUN --mount=type=secret,id=TOKEN echo "token: $(cat /run/secrets/TOKEN)" \\
    && echo "$GREETING $(wc -c </run/secrets/TOKEN)" >/greeting
RUN cat /proc/sys/kernel/random/uuid >/layer-id

FROM 127.0.0.1:1/unused AS development

FROM busybox:${VERSION}
COPY --from=build /greeting /layer-id /www/
COPY . /www/
USER 1000
WORKDIR /www
EXPOSE 5000
CMD ["httpd", "-f", "-p", "5000"]
"""


@dataclass(frozen=True)
class Shop:
    cluster: PushCluster
    operator: Terminal

    def push(self, files: dict[str, str], *flags: str) -> Done:
        directory = self.cluster.write("web", files)
        route = ("--route", "web.localhost")
        return self.operator.run(
            "push", str(directory), "-d", "shop", *route, *flags, timeout_s=600
        )

    def text(self, path: str) -> str:
        return self.cluster.request("web", path).body.decode()


def _local_buildah(directory: Path, mirror: str) -> dict[str, str]:
    """Return buildah's environment. Chroot isolation adds no rules to the host's firewall."""
    files = {
        "CONTAINERS_STORAGE_CONF": (
            f'[storage]\ndriver = "vfs"\nrunroot = "{directory}/run"\n'
            f'graphroot = "{directory}/graph"\n'
        ),
        "CONTAINERS_REGISTRIES_CONF": (
            'unqualified-search-registries = ["docker.io"]\n'
            f'[[registry]]\nprefix = "docker.io"\nlocation = "{mirror}"\ninsecure = true\n'
        ),
        "CONTAINERS_CONF_OVERRIDE": (
            '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n'
        ),
    }
    for name, text in files.items():
        (directory / name).write_text(text)
    return {name: str(directory / name) for name in files} | {"BUILDAH_ISOLATION": "chroot"}


@pytest.fixture(scope="module")
def private_registry(tmp_path_factory) -> Iterator[registry.Registry]:
    with registry.running(tmp_path_factory.mktemp("private") / "data", is_secured=True) as running:
        yield running


@pytest.fixture(scope="module")
def shared_shop(tmp_path_factory) -> Iterator[Shop]:
    """A separate cluster, because adding a user changes the rules for all workloads."""
    directory = tmp_path_factory.mktemp("dockerfile")
    buildah.make(directory / "layout", "v1", directory)
    build_busybox(directory / "busybox")
    pack(directory / "layout", "busybox", directory / "busybox")
    with closing(ready_program), push_cluster(directory) as cluster:
        cluster.mirror.push(f"oci:{directory}/layout:busybox", "library/busybox:1")
        image = cluster.mirror.push(f"oci:{directory}/layout:v1", "buildah/stable:v1")
        cluster.run("config", "set", "base-image.buildah", image)
        cluster.run("secret", "set", "build", "token=-", "-d", "shop", given=TOKEN.encode())
        cluster.run("user", "add", "ann", "--role", "operator", "--domain", "shop")
        operator = cluster.dev.terminal.with_environ(
            DIEGOD_CREDENTIALS=cluster.run("user", "credentials", "ann").out.strip(),
            **_local_buildah(directory, cluster.mirror.address),
        )
        assert operator.run("config", "set", *GRANT).status != 0
        yield Shop(cluster, operator)


@pytest.fixture(params=["cell", "client"])
def shop(shared_shop: Shop, request) -> Iterator[Shop]:
    if request.param == "cell":
        shared_shop.cluster.run("config", "set", *GRANT)
        yield shared_shop
        shared_shop.cluster.run("config", "unset", *GRANT)
    else:
        yield replace(shared_shop, operator=shared_shop.operator.with_environ(TOKEN=TOKEN))
    shared_shop.operator.run("app", "rm", "web", "-d", "shop")


ON_A_CELL = pytest.mark.parametrize("shop", ["cell"], indirect=True)
ON_THE_CLIENT = pytest.mark.parametrize("shop", ["client"], indirect=True)


def test_a_dockerfile_is_built_changed_and_built_from_the_cache(shop):
    files = {"Dockerfile": DOCKERFILE, "page": "one", ".env": "A=1", "requirements.txt": "six"}
    files |= {".dockerignore": "Dockerfile\nnotes\n", "notes": "private"}
    first = shop.push(files, *SECRET, "--build-env", "GREETING=it's $me").succeeded()
    assert "token: ***" in first.err, first.err
    assert TOKEN not in first.shown
    shop.cluster.await_text("web", f"it's $me {len(TOKEN)}", "/greeting")
    for name in (".env", "notes", "Dockerfile"):
        assert shop.cluster.request("web", f"/{name}").status == 404
    layer_id = shop.text("/layer-id")

    shop.push({"page": "two"}).succeeded()
    assert (shop.text("/page"), shop.text("/layer-id")) == ("two", layer_id)

    failed = shop.push({"Dockerfile": f"{DOCKERFILE}RUN exit 7\n", "page": "three"})
    assert failed.status == 1
    assert "exit status 7" in failed.err
    stores = "USER 0\nRUN --mount=type=secret,id=TOKEN cp /run/secrets/TOKEN /a\nRUN rm /a\n"
    failed = shop.push({"Dockerfile": DOCKERFILE + stores})
    assert failed.status == 1
    assert "no step stores the secret" in failed.err
    assert shop.text("/page") == "two"


def test_a_stage_is_built_in_a_wider_context_and_knows_its_commit(shop):
    dockerfile = (
        "FROM busybox:1 AS production\n"
        "RUN mkdir /www; cat /proc/sys/kernel/random/uuid >/www/layer-id\n"
        "COPY packages/page /www/\nARG SOURCE_VERSION\nRUN echo $SOURCE_VERSION >/www/built\n"
        "CMD echo $SOURCE_VERSION >/www/running; exec httpd -f -p $PORT -h /www\n"
        "FROM 127.0.0.1:1/unused AS development\n"
    )
    build = {"dockerfile": "docker/Dockerfile", "target": "production", "context": "../.."}
    files = {"apps/web/docker/Dockerfile": dockerfile, "packages/page": "shared"}
    top = shop.cluster.write(
        "wide", files | {"apps/web/manifest.yml": manifest("web", build=build)}
    )
    git, layer_ids = (
        ("git", "-C", str(top), "-c", "user.name=a", "-c", "user.email=a@a.test"),
        set(),
    )
    run(*git, "init", "-q")
    for subject in ("first", "second"):
        run(*git, "commit", "-qm", subject, "--allow-empty")
        arguments = ("push", str(top / "apps/web"), "-d", "shop", "--route", "web.localhost")
        shop.operator.run(*arguments, timeout_s=600).succeeded()
        assert shop.text("/built") == shop.text("/running") == run(*git, "rev-parse", "HEAD")
        layer_ids.add(shop.text("/layer-id"))
    assert (shop.text("/page"), len(layer_ids)) == ("shared", 1)
    shutil.rmtree(top)


@ON_A_CELL
def test_a_step_can_mount_a_single_file(shop):
    dockerfile = (
        "FROM busybox:1\n"
        "RUN --mount=type=bind,source=page,target=/page cp /page /www\n"
        'EXPOSE 8080\nCMD ["httpd", "-f", "-p", "8080", "-h", "/www"]\n'
    )
    shop.push({"Dockerfile": dockerfile, "page": "mounted"}).succeeded()
    assert shop.text("/page") == "mounted"


def test_no_cache_runs_every_step(shop):
    files = {"Dockerfile": "FROM busybox:1\nRUN echo step-$((6 * 7))\nRUN exit 1\n"}
    ran = ["step-42" in shop.push(files, *flags).err for flags in ((), (), ("--no-cache",))]
    assert ran == [True, False, True]


def test_ctrl_c_stops_the_build(shop):
    def is_running():
        return subprocess.run(["pgrep", "-fx", "sleep 598"], check=False).returncode == 0

    directory = shop.cluster.write("web", {"Dockerfile": "FROM busybox:1\nRUN sleep 598\n"})
    process = shop.operator.start("push", str(directory), "-d", "shop")
    try:
        until("the step runs", is_running, 300)
    finally:
        process.send_signal(signal.SIGINT)
        done = ended(process)
    assert done.status == 130, done.shown
    until("the step has stopped", lambda: not is_running(), 30)
    again = shop.push({"Dockerfile": "FROM busybox:1\nRUN exit 7\n"})
    assert "exit status 7" in again.err


@ON_A_CELL
def test_the_cell_pulls_private_images_and_the_build_has_the_cluster_network(
    shop, private_registry
):
    login = f"--dest-creds={registry.USER}:{registry.PASSWORD}"
    image = private_registry.push(base_images.image_source("python:3.12"), "base:1", login)
    dockerfile = (
        f"FROM {image.removeprefix('docker://')}\n"
        "RUN --mount=type=cache,target=/root/.cache pip install six\n"
        "RUN apt-get update && apt-get install -y jq\n"
        "RUN cat /proc/self/uid_map >/uid_map\n"
        "CMD jq --version && python -c 'import six' && exec python -m http.server -d / $PORT\n"
    )
    denied = shop.push({"Dockerfile": dockerfile})
    assert denied.status == 1
    assert "Dockerfile:1: " in denied.err
    user = ("-u", registry.USER)
    password = registry.PASSWORD.encode()
    shop.cluster.run("registry", "login", private_registry.address, *user, given=password)
    shop.push({}).succeeded()
    shop.cluster.await_text("web", "65536", "/uid_map")


@ON_A_CELL
def test_the_grant_gives_no_capability_on_the_host_and_no_write_access_to_images(shop, tmp_path):
    run = ("task", "run", "--rm", "-d", "shop", "--cap-add", "SYS_ADMIN")
    assert "needs a grant for capability=SYS_ADMIN" in shop.operator.run(*run, "--", "true").err
    image = (
        "docker://busybox@"
        + subprocess.check_output(
            [
                "skopeo",
                "inspect",
                "--tls-verify=false",
                "--format={{.Digest}}",
                f"docker://{shop.cluster.mirror.address}/library/busybox:1",
            ],
            text=True,
        ).strip()
    )
    script = "mount -t tmpfs none /tmp && test -s /i/version && ! mount -o remount,bind,rw /i"
    task = {
        "kind": "task",
        "task_guid": "confined",
        "domain": "shop",
        "rootfs": "preloaded:busybox",
        "action": {"run": {"path": "sh", "args": ["-c", script], "user": "0"}},
        "container": {"user_namespace": True, "add_capabilities": ["SYS_ADMIN"]},
        "volume_mounts": [{"path": "/i", "image": image, "read_only": True}],
    }
    (tmp_path / "task.json").write_text(json.dumps(task))
    shop.operator.run("apply", str(tmp_path / "task.json")).succeeded()
    shop.operator.run("task", "wait", "confined").succeeded()


@ON_THE_CLIENT
def test_local_build_errors_suggest_a_local_fix_and_a_builder_cell(shop, shared_shop):
    without_buildah = replace(shop, operator=shop.operator.with_environ(PATH=str(PROGRAM.parent)))
    for user, status, fix in ((without_buildah, 1, "Install"), (shared_shop, 2, "Set TOKEN")):
        done = user.push({"Dockerfile": DOCKERFILE}, *SECRET)
        assert done.status == status
        assert fix in done.err
        assert "diegod config set grants --domain shop --cell cell-1 builder" in done.err


def test_an_admin_grants_a_builder_cell_with_push_and_with_connect(shared_shop):
    cluster = shared_shop.cluster
    files = {"Dockerfile": "FROM busybox:1\nCOPY . /site\nCMD httpd -f -p $PORT -h /site\n"}
    assert shared_shop.push(files, "--grant").status != 0
    cluster.write("image", files)
    assert "on a builder cell" in cluster.push("image", "-d", "other", "--grant")

    app = GitApp(cluster, dev_forge(cluster), "image")
    with_volume = {"Dockerfile": files["Dockerfile"] + "\nVOLUME /state\n"}
    app.commit("from a Dockerfile", files | {"Procfile": "release: true\n"} | with_volume)
    assert "config set grants" in app.connect("-v", "pictures:/data").err
    assert app.deployments()[0]["result"]["needs_builder"]
    connect = (cluster.dev.terminal, "app", "connect", "image")
    with on_a_terminal(*connect, wait_s=60) as (process, press, expect):
        expect("Add it on cell-")
        press(b"n\n")
        assert process.wait(30) == 1
    with on_a_terminal(*connect, wait_s=300) as (process, press, expect):
        expect("Add it on cell-")
        press(b"y\n")
        expect("http://image.default.localhost")
        assert process.wait(60) == 0
    cluster.await_text("image.default", "from a Dockerfile")  # `other` has the short name
    assert "image-state-" in cluster.run("volume", "ls", "-o", "name").out
    app.run("deploy", "--grant").succeeded()

    web = {"docker": {"image": "busybox:1"}, "command": "httpd -f -p $PORT -h /etc"}
    files = {"manifest.yml": json.dumps({"applications": [{"name": "image", **web}]})}
    assert app.outcome(app.commit("an image", files))["state"] == "DEPLOYED", app.log()
    cluster.await_text("image.default", "localhost", "/hosts")
