"""End-to-end tests of tasks from the command line."""

import asyncio
import json
import random
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from diegod.client import Client
from diegod.client.tasks import task_definition
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk
from tests.cluster import golden
from tests.cluster.dev import ONLY_EXEC, Dev
from tests.cluster.terminal import Done, ended
from tests.cluster.waiting import is_alive, until, whole_lines
from tests.repo import tree

THOUSAND = "".join(f"{number}\n" for number in range(1, 1001)).encode()
IMAGE_SEED = 20_261_122
LONG_LINE_BYTES = 1_000_000
#: Runs until SIGTERM. It needs the trap, because process 1 of a PID namespace ignores a SIGTERM for
#: which it has no handler.
GOES_ON = "trap 'exit 0' TERM; sleep 600 & wait"


@pytest.fixture(scope="module")
def image(dev: Dev) -> Path:
    """A root file system with busybox, and a binary file that any text processing would alter."""
    root = dev.terminal.home / "image"
    for folder in ("bin", "dev", "etc", "proc", "sys", "tmp"):
        (root / folder).mkdir(parents=True)
    if busybox := shutil.which("busybox"):
        shutil.copy(busybox, root / "bin" / "busybox")
        for applet in ("sh", "cat"):
            (root / "bin" / applet).symlink_to("busybox")
    noise = random.Random(IMAGE_SEED).randbytes(200_000)
    long_line = b"x" * LONG_LINE_BYTES
    (root / "data").write_bytes(noise + b"\r\n\0\n\n" + long_line + b"\nno newline at the end")
    return root


def inside(dev: Dev, image: Path, name: str) -> str:
    """Return the path of an image's file as a task sees it. The exec backend uses host paths."""
    return str(image / name) if dev.backend == "exec" else f"/{name}"


def run_task(dev: Dev, *arguments: str, timeout_s: float = 60.0) -> Done:
    return dev.run("task", "run", *arguments, timeout_s=timeout_s)


def spec(guid: str, script: str, **fields: object) -> str:
    """Return a spec document whose values are JSON, which is valid YAML."""
    action = {"run": {"path": "/bin/sh", "args": ["-c", script]}}
    document = {"kind": "task", "task_guid": guid, "rootfs": "preloaded:busybox", "action": action}
    lines = (f"{name}: {json.dumps(value)}" for name, value in (document | fields).items())
    return "\n".join(lines) + "\n"


def test_task_run_returns_the_commands_output_and_exit_status(dev: Dev) -> None:
    done = run_task(dev, "--rootfs", "preloaded:busybox", "sh", "-c", "echo hello; exit 3")
    assert (done.status, done.stdout, done.stderr) == (3, b"hello\n", b"")


@ONLY_EXEC
@pytest.mark.parametrize("dashes", [[], ["--"]])
def test_options_after_the_command_are_passed_to_it(dev: Dev, dashes: list[str]) -> None:
    done = run_task(dev, *dashes, "sh", "-c", "echo out; echo err >&2")
    assert (done.status, done.stdout, done.stderr) == (0, b"out\n", b"err\n")


@ONLY_EXEC  # the first process of a pid namespace can't be killed from within
def test_a_killed_task_exits_with_128_plus_the_signal_number(dev: Dev) -> None:
    assert run_task(dev, "sh", "-c", "kill -KILL $$").status == 128 + signal.SIGKILL


def test_short_tasks_lose_no_output(dev: Dev) -> None:
    """Four concurrent tasks use the CLI. The rest use the client, which reads like `task run`."""
    with ThreadPoolExecutor(4) as pool:
        typed = list(pool.map(lambda _: run_task(dev, "--", "seq", "1000"), range(4)))
    assert [(done.status, done.stdout == THOUSAND, done.err) for done in typed] == (
        [(0, True, "")] * 4
    )
    assert asyncio.run(_outputs(dev, 26)) == [THOUSAND] * 26


async def _outputs(dev: Dev, count: int) -> list[bytes]:
    turn = asyncio.Semaphore(8)

    async def output(client: Client) -> bytes:
        async with turn:
            task = await client.tasks.run(rootfs="preloaded:busybox", argv=["seq", "1000"])
            assert task.exit_status == 0, task
            return await client.logs(task, follow=True).bytes()

    async with dev.client() as client:
        return list(await asyncio.gather(*(output(client) for _ in range(count))))


def test_stdout_and_stderr_arrive_unchanged_and_separate(dev: Dev, image: Path) -> None:
    rootfs = f"dir:{image}"
    data = (image / "data").read_bytes()
    file = inside(dev, image, "data")
    out = run_task(dev, "--rootfs", rootfs, "cat", file)
    assert (out.status, out.stderr) == (0, b"")
    assert out.stdout == data
    guid = "both-streams"
    script = f"cat {file} >&2; echo -n end"
    both = run_task(dev, "--rootfs", rootfs, "--name", guid, "sh", "-c", script)
    assert (both.status, both.stdout) == (0, b"end")
    assert both.stderr == data
    later = dev.run("logs", guid).succeeded()
    assert (later.stdout, later.stderr) == (b"end", data)


def test_a_missing_executable_gives_exit_status_127(dev: Dev) -> None:
    done = run_task(dev, "--name", "no-program", "/no/such/program")
    assert (done.status, done.stdout) == (127, b"")
    [line] = done.err.splitlines()
    assert line.startswith("diegod: task no-program could not be run: ")
    assert "/no/such/program" in line


def test_a_non_executable_path_gives_exit_status_126(dev: Dev) -> None:
    done = run_task(dev, "/etc")
    assert (done.status, done.stdout) == (126, b"")
    assert len(done.err.splitlines()) == 1


@ONLY_EXEC
def test_a_usage_error_gives_exit_status_125(dev: Dev) -> None:
    done = run_task(dev, "--nonsense", "true")
    assert (done.status, done.stdout) == (125, b"")
    assert done.err.startswith("diegod: no such option: --nonsense")


@ONLY_EXEC
def test_a_timeout_stops_the_task(dev: Dev) -> None:
    done = run_task(dev, "--name", "slow", "--timeout", "1s", "sh", "-c", f"echo $$; {GOES_ON}")
    assert done.status == 124, done.shown
    assert done.err == "diegod: task slow timed out after 1 s\n"
    if dev.backend == "exec":
        assert not is_alive(int(done.stdout))


def test_ctrl_c_cancels_the_task(dev: Dev) -> None:
    process = dev.terminal.start(
        "task", "run", "--name", "interrupted", "sh", "-c", f"echo up; {GOES_ON}"
    )
    assert process.stdout is not None
    assert process.stdout.readline() == b"up\n"
    process.send_signal(signal.SIGINT)
    done = ended(process)
    assert done.status == 130, done.shown
    assert "Traceback" not in done.err
    task = dev.run("task", "show", "-o", "json", "interrupted").succeeded().record
    assert (task["state"], task["failed"]) == ("COMPLETED", True)
    assert "cancel" in task["failure_reason"]


@ONLY_EXEC
def test_a_submitted_task_can_be_awaited_inspected_and_removed(dev: Dev) -> None:
    file = dev.terminal.home / "tasks.yaml"
    file.write_text(f"{spec('life-a', 'echo a')}---\n{spec('life-b', 'echo b >&2; exit 4')}")
    stored = dev.run("apply", str(file)).succeeded()
    assert stored.err.count(" is stored ") == 2
    assert dev.run("task", "wait", "life-a").succeeded().out.count("\n") == 2
    assert dev.run("task", "wait", "life-a", "life-b").status == 1
    again = dev.run("apply", str(file)).succeeded()
    assert again.err.splitlines() == [
        "task life-a already exists (COMPLETED)",
        "task life-b already exists (COMPLETED)",
    ]
    listed = {task["task_guid"]: task for task in dev.run("task", "ls", "-o", "json").records}
    assert (listed["life-a"]["exit_status"], listed["life-b"]["exit_status"]) == (0, 4)
    assert dev.run("logs", "life-a").stdout == b"a\n"
    assert dev.run("logs", "life-b").stderr == b"b\n"
    assert "life-a" in dev.run("task", "show", "life-a").succeeded().out
    dev.run("task", "rm", "life-a", "life-b").succeeded()
    gone = dev.run("task", "show", "life-a")
    assert (gone.status, gone.out) == (3, "")


@ONLY_EXEC
def test_the_same_guid_with_another_definition_is_rejected(dev: Dev) -> None:
    file = dev.terminal.home / "one.yaml"
    file.write_text(spec("taken", "true"))
    dev.run("apply", str(file)).succeeded()
    file.write_text(spec("taken", "false"))
    refused = dev.run("apply", str(file))
    assert (refused.status, refused.out) == (4, "")
    assert "taken" in refused.err


@ONLY_EXEC
def test_the_output_of_task_show_is_a_valid_spec(dev: Dev) -> None:
    fields = {"environment_variables": {"COUNTRY": "no", "VERSION": "1.10"}, "memory_mb": 32}
    file = dev.terminal.home / "full.yaml"
    file.write_text(spec("round", "echo $COUNTRY $VERSION", **fields))
    dev.run("apply", str(file)).succeeded()
    dev.run("task", "wait", "round").succeeded()
    assert dev.run("logs", "round").stdout == b"no 1.10\n"
    shown = dev.run("task", "show", "-o", "yaml", "round").succeeded()
    again = dev.run("apply", "-", given=shown.stdout).succeeded()
    assert again.err == "task round already exists (COMPLETED)\n"


@ONLY_EXEC
def test_cancel_stops_a_running_task(dev: Dev) -> None:
    detached = dev.run("task", "run", "--detach", "sh", "-c", f"echo up; {GOES_ON}").succeeded()
    guid = detached.out.strip()
    until("its first line", lambda: dev.run("logs", guid).stdout == b"up\n")
    dev.run("task", "cancel", guid).succeeded()
    assert dev.run("task", "wait", guid).status == 1
    task = dev.run("task", "show", "-o", "json", guid).record
    assert (task["state"], task["failed"], task["outcome_unknown"]) == ("COMPLETED", True, False)


def test_a_finished_task_is_not_reported_as_cancelled(dev: Dev) -> None:
    dev.run("task", "run", "--name", "over", "true").succeeded()
    assert "task over had already finished" in dev.run("task", "cancel", "over").succeeded().err


@ONLY_EXEC
def test_logs_are_followed_until_the_task_exits(dev: Dev) -> None:
    guid = "talker"
    run = ["task", "run", "--detach", "--name", guid]
    dev.run(*run, "sh", "-c", "echo first; sleep 1; echo last").succeeded()
    until("a cell", lambda: dev.run("task", "show", "-o", "json", guid).record["cell_id"])
    assert dev.run("logs", "-f", guid).succeeded().stdout == b"first\nlast\n"
    assert dev.run("logs", "--tail", "1", guid).stdout == b"last\n"


@ONLY_EXEC
def test_run_with_rm_leaves_no_record(dev: Dev) -> None:
    assert run_task(dev, "--rm", "--name", "short-lived", "true").status == 0
    assert dev.run("task", "show", "short-lived").status == 3


@ONLY_EXEC
def test_each_task_starts_once(dev: Dev) -> None:
    """Each start appends a line to a file, so the check does not rely on the records."""
    starts = dev.terminal.home / "starts"
    guids = [f"once-{number}" for number in range(10)]
    documents = [spec(guid, f"echo {guid} >> {starts}") for guid in guids]
    given = "---\n".join(documents).encode()
    dev.run("apply", "-", given=given).succeeded()
    dev.run("task", "wait", *guids).succeeded()
    assert sorted(whole_lines(starts)) == sorted(guids)


@pytest.fixture(scope="module")
def finished_task(dev: Dev) -> str:
    assert run_task(dev, "--name", "keys", "-e", "A=b", "true").status == 0
    return "keys"


@ONLY_EXEC
@pytest.mark.parametrize(
    ("command", "file"),
    [
        (["task", "ls"], "task-ls"),
        (["task", "show", "keys"], "task-show"),
        (["task", "wait", "keys"], "task-wait"),
        (["task", "cancel", "keys"], "task-cancel"),
        (["cell", "ls"], "cell-ls"),
        (["cell", "show", "cell-1"], "cell-show"),
        (["bbs", "status"], "bbs-status"),
        (["version"], "version"),
        (["events", "--from", "1"], "events"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
@pytest.mark.usefixtures("finished_task")
def test_json_has_the_keys_of_the_golden_file(dev: Dev, command: list[str], file: str) -> None:
    done = dev.run(*command, "-o", "json").succeeded()
    assert done.records
    absent = set.intersection(*(golden.missing(record, file) for record in done.records))
    assert absent == set()


@ONLY_EXEC
def test_the_client_reads_the_exact_output_of_a_task(dev: Dev) -> None:
    async def read() -> tuple[Task, list[tuple[int, bytes]]]:
        async with dev.client() as client:
            task = await client.tasks.run(
                rootfs="preloaded:busybox", argv=["sh", "-c", "echo out; sleep 0.2; echo err >&2"]
            )
            return task, [(chunk.stream, chunk.data) async for chunk in client.logs(task)]

    task, chunks = asyncio.run(read())
    assert (task.state, task.exit_status_known, task.exit_status) == (Task.COMPLETED, True, 0)
    assert chunks == [(LogChunk.STDOUT, b"out\n"), (LogChunk.STDERR, b"err\n")]


@ONLY_EXEC
def test_closing_the_output_pipe_early_is_harmless(dev: Dev) -> None:
    done = dev.terminal.shell("diegod task run seq 100000 | head -n 1")
    assert (done.stdout, "Traceback" in done.err) == (b"1\n", False)


@ONLY_EXEC
@pytest.mark.parametrize(
    ("example", "said"),
    [
        ("hello", "3 hi\n"),
        ("lrp", ' instances so far\nLRP "nobody" not found\n'),
        ("app", "release 1\n"),
    ],
)
def test_the_client_works_as_the_manual_describes(dev: Dev, example: str, said: str) -> None:
    page = (tree.ROOT / "docs/python-client.md").read_text(encoding="utf-8")
    [program] = re.findall(rf"<!-- example: {example} -->\n```python\n(.*?)^```", page, re.S | re.M)
    done = subprocess.run(
        [sys.executable, "-c", program],
        env=dev.terminal.environ,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.endswith(said)


async def test_an_array_runs_each_index_and_reruns_the_failed_ones(dev: Dev) -> None:
    argv = ["sh", "-c", "echo $DIEGOD_ARRAY_INDEX; exit $((DIEGOD_ARRAY_INDEX % 2))"]
    async with dev.client() as client:
        tasks = client.tasks
        array = await tasks.run(
            rootfs="preloaded:busybox", argv=argv, array=range(4), max_running=2
        )
        assert (array.failed, array.array.succeeded, array.array.failed_indexes) == (True, 2, "1,3")
        await tasks.delete(f"{array.task_guid}_1")
        again = f"{array.task_guid}-again"
        await tasks.rerun(array.task_guid, failed_only=True, new_guid=again)
        logs = await asyncio.to_thread(dev.run, "logs", "-f", again)
        assert (logs.status, logs.out) == (0, f"{again}_1  1\n{again}_3  3\n")
        await tasks.wait(again)
        await tasks.delete(again)
        await tasks.delete(array.task_guid)
        assert await tasks.list(array_guid=array.task_guid) == []


async def test_waiting_for_a_cancelled_array_returns_final_counts(dev: Dev) -> None:
    definition = task_definition("unplaced", rootfs="preloaded:none", argv=["true"], array="1-600")
    async with dev.client() as client:
        await client.tasks.desire(definition)
        async for array in client.tasks.follow("unplaced"):
            if array.array.active == 600:
                await client.tasks.cancel("unplaced")
        assert (await client.tasks.wait("unplaced")).array.cancelled_indexes == "1-600"
        await client.tasks.delete("unplaced")


@pytest.mark.ci
def test_a_memory_limit_that_the_backend_ignores_is_reported(dev):
    ran = dev.run("task", "run", "--memory", "48", "--", "true").succeeded()
    assert (b"(48 MB) is not enforced" in ran.stderr) == (dev.backend == "exec")
    assert b"not enforced" not in dev.run("task", "run", "--", "true").succeeded().stderr
