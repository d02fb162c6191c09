"""Projects that the clients of earlier releases have deployed keep their data and their jobs."""

from collections.abc import Iterator

import pytest

from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal
from tests.cluster.waiting import until
from tests.compose import test_order
from tests.compose.test_order import Stack, import_box
from tests.packages.releases import PREVIOUS_RELEASE, unpack_source

pytestmark = pytest.mark.root

stack = test_order.stack

_RELEASE_0_2 = "350641a"
_PROJECT = """\
name: %s
volumes: {data: }
services:
  job:
    image: box:1
    command: [sh, -c, "cat /up.sql >> /data/runs"]
    volumes: ["data:/data", "./up.sql:/up.sql:ro"]
  web:
    image: box:1
    command: [sleep, "999"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    depends_on: {job: {condition: service_completed_successfully}}
    volumes: ["data:/data", "./files:/files"%s]
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    with dev_cluster(Terminal(tmp_path_factory.mktemp("u")), "runc", "--cells", "1") as dev:
        import_box(dev, tmp_path_factory.mktemp("box"))
        yield dev


def _write(stack: Stack, more_mounts: str = "") -> None:
    stack.file.with_name("up.sql").write_text("create\n")
    stack.file.with_name("files").mkdir()
    stack.file.write_text(_PROJECT % (stack.name, more_mounts))


def _client_of(commit: str, stack: Stack) -> Terminal:
    source = stack.file.with_name(commit)
    source.mkdir()
    unpack_source(commit, source)
    return stack.dev.terminal.with_environ(PYTHONPATH=str(source))


def _compose(stack: Stack, *words: str) -> Done:
    return stack.dev.run("compose", "-f", str(stack.file), *words, timeout_s=120)


def _read(stack: Stack, *paths: str) -> list[str]:
    return _compose(stack, "exec", "-T", "web", "cat", *paths).succeeded().out.split()


def _rows(stack: Stack, kind: str) -> list[dict]:
    return stack.run(kind, "ls", "-o", "json").succeeded().records


def _delete_tasks(stack: Stack) -> None:
    stack.run("task", "rm", *(each["task_guid"] for each in _rows(stack, "task"))).succeeded()


def test_a_project_keeps_the_prefix_that_deploy_gave_it(stack: Stack) -> None:
    _write(stack, ", /cache")
    earlier = _client_of(PREVIOUS_RELEASE, stack)
    earlier.run("deploy", str(stack.file), "--prefix", "eu-", timeout_s=120).succeeded()
    _compose(stack, "exec", "-T", "web", "sh", "-c", "echo anonymous > /cache/file").succeeded()
    instance = stack.instance("eu-web")["instance_guid"]

    for words in ("up -d --prefix eu-", "up -d", "run --rm --no-deps web echo"):
        _compose(stack, *words.split()).succeeded()
        assert [each["process_guid"] for each in _rows(stack, "lrp")] == ["eu-web"], words
        assert stack.instance("eu-web")["instance_guid"] == instance, words
    for other in ("us-", ""):
        rejected = _compose(stack, "up", "-d", "--prefix", other)
        assert (rejected.status, "the prefix 'eu-'" in rejected.err) == (4, True), rejected.shown
    assert _read(stack, "/data/runs", "/cache/file") == ["create", "anonymous"]

    _delete_tasks(stack)
    _compose(stack, "down", "job").succeeded()
    _compose(stack, "up", "-d").succeeded()
    assert _read(stack, "/data/runs") == ["create", "create"]

    assert "--prefix 'eu-'" in _compose(stack, "down").succeeded().err
    _compose(stack, "up", "-d", "--prefix", "eu-").succeeded()
    assert _read(stack, "/cache/file") == ["anonymous"]


def test_a_job_does_not_run_again_when_only_its_record_has_the_prefix(stack: Stack) -> None:
    _write(stack)
    _compose(stack, "up", "-d", "--prefix", "eu-", "job").succeeded()
    _delete_tasks(stack)
    _compose(stack, "up", "-d").succeeded()
    assert _read(stack, "/data/runs") == ["create"]


@pytest.mark.parametrize("is_deleted", [False, True], ids=["kept", "deleted"])
@pytest.mark.parametrize("is_forced", [False, True], ids=["adopted", "forced"])
def test_a_job_of_0_2_runs_again_only_on_request(
    stack: Stack, is_deleted: bool, is_forced: bool
) -> None:
    def is_stable() -> bool:
        (web,) = _rows(stack, "lrp")
        return bool(int(web.get("rollout", {}).get("stable_definition_revision", 0)))

    _write(stack)
    first = _client_of(_RELEASE_0_2, stack)
    first.run("deploy", str(stack.file), "--detach", "--prefix", stack.name).succeeded()
    until("a stable version", is_stable, 60)
    _compose(stack, "exec", "-T", "web", "sh", "-c", "echo bound > /files/file").succeeded()
    if is_deleted:
        _delete_tasks(stack)

    rejected = _compose(stack, "up", "-d")
    assert (rejected.status, "--force-recreate job" in rejected.err) == (4, True), rejected.shown
    if is_forced:
        _compose(stack, "up", "-d", "--force-recreate", "job").succeeded()
    else:
        previous = _client_of(PREVIOUS_RELEASE, stack)
        previous.run("deploy", str(stack.file), "--prefix", stack.name, timeout_s=120).succeeded()
    _compose(stack, "up", "-d").succeeded()
    assert _read(stack, "/data/runs", "/files/file") == [*["create"] * (1 + is_forced), "bound"]
