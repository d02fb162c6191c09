"""The script that runs an action tree, tested with the host's binaries and with busybox."""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from google.protobuf.json_format import ParseDict
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.cellruntime.actions.script import Download, ScriptSettings, script
from diegod.cellruntime.actions.shell_variables import bash_command, copies, with_copies
from diegod.cellruntime.core.image_config import ImageConfig
from diegod.cellruntime.process_backend.processes import members, process_table
from diegod.v1.definition_pb2 import Action

pytestmark = pytest.mark.integration

BUSYBOX = shutil.which("busybox")
BASH = str(shutil.which("bash"))


class Stage:
    """A directory with the files that the agent would have written for the runner."""

    def __init__(self, folder: Path, box: str) -> None:
        self.folder = folder
        self.box = box
        self.slow_before = ""  # a script line to delay, as on a busy machine
        self._started: list[subprocess.Popen[str]] = []

    def start(self, action, downloads=(), env=None, **surroundings) -> "subprocess.Popen[str]":
        env = {"PATH": os.environ["PATH"], **(env or {})}
        copied = copies(env)
        given = {"stop_signal": "TERM", "stop_timeout_s": 1.0, "image": ImageConfig()}
        given |= {
            "user": "",
            "of_files": surroundings.get("user", ""),
            "has_terminal": False,
            "copied": copied,
            **surroundings,
        }
        around = ScriptSettings(here=str(self.folder), box=self.box, bash=BASH, **given)
        tree = ParseDict(action, Action())
        made = script(tree, {}, downloads, around)
        for pipe in (*made.pipes, "ask"):
            if not (self.folder / pipe).exists():
                os.mkfifo(self.folder / pipe)
        text = made.text
        if self.slow_before:
            assert self.slow_before in text
            text = text.replace(self.slow_before, f"$box sleep 0.5\n{self.slow_before}")
        (self.folder / "run").write_text(text)
        running = subprocess.Popen(
            bash_command(("env",), BASH, str(self.folder / "run"), copied),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=with_copies(env, copied),
            text=True,
            start_new_session=True,
        )
        self._started.append(running)
        return running

    def end(self) -> None:
        """Kill the processes that a failed test left running."""
        for running in self._started:
            while found := members(process_table(), running.pid):
                for pid in found:
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)

    def run(self, action, downloads=(), *, said=None, **surroundings) -> tuple[int, list[str]]:
        running = self.start(action, downloads, **surroundings)
        output, _ = running.communicate(said, timeout=20)
        return running.returncode, output.splitlines()


@pytest.fixture(params=["", str(BUSYBOX)], ids=["plain", "busybox"])
def stage(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Stage]:
    stage = Stage(tmp_path, request.param)
    yield stage
    stage.end()


def sh(text: str, **more: object) -> dict:
    return {"run": {"path": "sh", "args": ["-c", text], **more}}


def test_serial_stops_at_the_first_failure(stage: Stage) -> None:
    actions = [sh("echo 1"), sh("echo 2; exit 7"), sh("echo 3")]
    assert stage.run({"serial": {"actions": actions}}) == (7, ["1", "2"])


def test_parallel_waits_for_all_actions_and_returns_the_first_failure(stage: Stage) -> None:
    actions = [sh("sleep 0.4; echo late; exit 3"), sh("sleep 0.2; exit 5"), sh("true")]
    assert stage.run({"parallel": {"actions": actions}}) == (5, ["late"])


def test_codependent_actions_all_stop_when_one_exits(stage: Stage) -> None:
    actions = [sh("trap 'echo asked; exit' TERM; sleep 60 & wait"), sh("sleep 0.2")]
    status, lines = stage.run({"codependent": {"actions": actions}})
    assert status == 1
    assert lines == [
        "diegod: sh exited with status 0: stopping the other actions",
        "asked",
    ]


def test_a_timeout_stops_a_slow_action_and_its_children(stage: Stage) -> None:
    deaf = "trap '' TERM; sleep 61.5 & sleep 61.5"
    timeout = {"timeout": {"timeout_ms": 300, "action": sh(deaf)}}
    started = time.monotonic()
    status, lines = stage.run(
        {"serial": {"actions": [{"try": {"action": timeout}}, sh("echo on")]}}
    )
    assert time.monotonic() - started < 10
    assert (status, lines[-1]) == (0, "on")
    assert lines[0] == "diegod: sh timed out after 0.3 s: stopping it"
    assert "failed with status 124: ignored" in lines[1]
    found = subprocess.run(["pgrep", "-f", "sleep 61.5"], capture_output=True, check=False)
    assert found.stdout == b""


def test_a_timeout_does_not_affect_an_action_that_finishes_in_time(stage: Stage) -> None:
    assert stage.run({"timeout": {"timeout_ms": 9000, "action": sh("exit 4")}}) == (4, [])


def test_the_timer_of_a_finished_action_gets_no_grace_period(stage: Stage) -> None:
    """Apache's image has this stop signal, which `sleep` ignores."""
    action = {"timeout": {"timeout_ms": 600_000, "action": sh("sleep 0.2; exit 4")}}
    assert stage.run(action, stop_signal="WINCH", stop_timeout_s=600.0) == (4, [])


def test_progress_messages_are_printed(stage: Stage) -> None:
    told = {"start_message": "begin", "success_message": "done", "failure_message_prefix": "bad"}
    good = {"emit_progress": {**told, "action": sh("echo x")}}
    bad = {"emit_progress": {**told, "action": sh("exit 2")}}
    lines = ["begin", "x", "done", "begin", "bad: exit status 2"]
    assert stage.run({"serial": {"actions": [good, bad]}}) == (2, lines)


@pytest.mark.parametrize(
    ("run", "status", "line"),
    [
        ({"path": "no-such-program"}, 127, "executable file not found in $PATH"),
        ({"path": "/no/such"}, 127, "no such file or directory"),
        ({"path": "/etc/passwd"}, 126, "permission denied"),
        ({"path": "true", "dir": "/no/folder"}, 126, "as the working directory"),
    ],
)
def test_a_command_that_cannot_run_prints_the_reason(
    stage: Stage, run: dict, status: int, line: str
) -> None:
    found, lines = stage.run({"serial": {"actions": [{"run": run}]}})
    assert found == status
    assert line in lines[0]


def test_special_characters_in_arguments_and_variables_are_preserved(stage: Stage) -> None:
    words = ["a b", "$HOME", "'; echo x", '"', "*", "", "\\", "`id`", "ü\n2"]
    shown = "import os,sys; print(sys.argv[1:], os.environ['x.y'], os.environ['Z'])"
    run = {"path": "python3", "args": ["-c", shown, *words], "env": {"Z": "$PATH"}}
    action = {"run": run}
    status, lines = stage.run({"serial": {"actions": [action]}}, env={"x.y": "a=b c"})
    assert (status, lines) == (0, [f"{words!r} a=b c $PATH"])


def test_a_process_inherits_stdin_and_no_extra_file_descriptors(stage: Stage) -> None:
    shown = sh("cat; ls /proc/self/fd | tr '\\n' ' '")
    status, lines = stage.run({"parallel": {"actions": [shown]}}, said="given\n")
    assert (status, lines) == (0, ["given", "0 1 2 3 "])  # 3 is the directory that ls reads


@pytest.mark.parametrize("signal_name", ["TERM", "QUIT"])
def test_a_stop_signals_every_process_once_and_starts_no_new_action(
    stage: Stage, signal_name: str
) -> None:
    one = sh(f"trap 'echo asked; exit 0' {signal_name}; echo up; while :; do sleep 0.05; done")
    several = {"parallel": {"actions": [one, {"timeout": {"timeout_ms": 60000, "action": one}}]}}
    whole = {"serial": {"actions": [several, sh("echo never")]}}
    running = stage.start(whole, stop_signal=signal_name)
    assert [running.stdout.readline() for _ in range(2)] == ["up\n", "up\n"]
    running.send_signal(getattr(signal, f"SIG{signal_name}"))
    output, _ = running.communicate(timeout=10)
    assert output == "asked\nasked\n"
    assert running.returncode == 143


def test_other_signals_are_forwarded(stage: Stage) -> None:
    one = sh("trap 'echo again; exit 3' HUP; echo up; while :; do sleep 0.05; done")
    running = stage.start({"parallel": {"actions": [one, one]}})
    assert [running.stdout.readline() for _ in range(2)] == ["up\n", "up\n"]
    running.send_signal(signal.SIGHUP)
    output, _ = running.communicate(timeout=10)
    assert (running.returncode, output) == (3, "again\nagain\n")


@pytest.mark.parametrize("signal_name", ["HUP", "TERM"])
def test_a_signal_right_after_the_start_is_delivered(stage: Stage, signal_name: str) -> None:
    stage.slow_before = "    program=$!\n"
    loop = "while :; do sleep 0.05; done"
    running = stage.start(sh(f"trap 'echo heard; exit 3' {signal_name}; echo up; {loop}"))
    assert running.stdout.readline() == "up\n"
    running.send_signal(getattr(signal, f"SIG{signal_name}"))
    output, _ = running.communicate(timeout=8)
    assert (running.returncode, output) == (3, "heard\n")


def test_a_signal_while_an_action_is_starting_does_not_hang_the_runner(stage: Stage) -> None:
    stage.slow_before = '        listen\n        echo "listens'
    one = sh("trap 'echo heard; exit 3' HUP; echo up; while :; do sleep 0.05; done")
    running = stage.start({"parallel": {"actions": [one, sh("sleep 1; echo done")]}})
    assert running.stdout.readline() == "up\n"
    running.send_signal(signal.SIGHUP)
    output, _ = running.communicate(timeout=8)
    assert "heard" in output
    assert running.returncode in (3, 129)  # the signal may also kill the second action


@pytest.mark.parametrize("kind", ["tar", "gztar", "bztar", "xztar", "zip"])
def test_an_archive_is_unpacked(stage: Stage, tmp_path: Path, kind: str) -> None:
    source = tmp_path / "source"
    (source / "in").mkdir(parents=True)
    (source / "in" / "file").write_text("content")
    archive = shutil.make_archive(str(tmp_path / "archive"), kind, source)
    Path(archive).rename(tmp_path / "download.0")
    formats = {"gztar": "tar.gz", "bztar": "tar.bz2", "xztar": "tar.xz"}
    to = str(tmp_path / "to" / "there")
    download = {"download": {"from": "http://a.example/x", "to": to}}
    read = {"run": {"path": "cat", "args": [f"{to}/in/file"]}}
    found = stage.run(
        {"serial": {"actions": [download, read]}}, [Download(formats.get(kind, kind))]
    )
    assert found == (0, ["content"])


def test_a_file_that_is_not_an_archive_keeps_its_name(stage: Stage, tmp_path: Path) -> None:
    (tmp_path / "download.0").write_text("rates")
    download = {"download": {"from": "http://a.example/x/rates.csv?day=1", "to": str(tmp_path)}}
    assert stage.run(download, [Download()]) == (0, [])
    assert (tmp_path / "rates.csv").read_text() == "rates"


def test_a_download_failure_is_reported_when_its_action_is_reached(stage: Stage) -> None:
    download = {"download": {"from": "http://a.example/x", "to": "/data"}}
    actions = [sh("echo first"), {"try": {"action": download}}, sh("echo on")]
    status, lines = stage.run({"serial": {"actions": actions}}, [Download(failure="no such 'x'")])
    assert status == 0
    assert lines[:2] == ["first", "diegod: no such 'x'"]
    assert lines[-1] == "on"


def test_an_upload_request_is_repeated_until_it_is_answered(stage: Stage, tmp_path: Path) -> None:
    upload = {"upload": {"from": "/x", "to": "http://a.example/x"}}
    running = stage.start({"serial": {"actions": [upload, upload]}})
    with (tmp_path / "ask").open() as ask:
        assert ask.readline() == "0\n"
    time.sleep(0.3)  # the pipe has no reader
    with (tmp_path / "ask").open() as ask:
        assert ask.readline() == "0\n"
        (tmp_path / "sent.0").write_text("0 \n")
        (tmp_path / "sent.1").write_text("1 HTTP 403\n")
    output, _ = running.communicate(timeout=10)
    assert (running.returncode, output) == (1, "diegod: HTTP 403\n")


@pytest.mark.root
def test_each_action_can_run_as_a_different_user(stage: Stage) -> None:
    shown = "id -u; id -g; echo $HOME"
    actions = [sh(shown), sh(shown, user="nobody"), sh(shown, user="33:1")]
    status, lines = stage.run({"serial": {"actions": actions}}, user="0:0", env={"HOME": "/root"})
    assert status == 0
    assert lines == ["0", "0", "/root", "65534", "65534", "/nonexistent", "33", "1", "/var/www"]


@pytest.mark.root
def test_an_unknown_user_is_named_in_the_error(stage: Stage) -> None:
    actions = [sh("echo on", user="4242:0")]
    status, [line] = stage.run({"serial": {"actions": actions}}, user="0:0")
    assert status == 126
    assert "user 4242 not found in /etc/passwd" in line


@pytest.mark.root
def test_a_download_directory_is_created_even_if_its_user_lacks_permission() -> None:
    with TemporaryDirectory() as name:  # other users cannot access pytest's directories
        place = Path(name)
        place.chmod(0o755)
        (place / "download.0").write_text("rates")
        to = place / "made" / "here"
        download = {"download": {"from": "http://a.example/x", "to": str(to), "user": "nobody"}}
        assert Stage(place, str(BUSYBOX)).run(download, [Download()], user="0:0") == (0, [])
        assert ((to / "x").owner(), to.owner(), to.parent.owner()) == ("nobody", "nobody", "root")


def _holding(inner):
    kinds = st.sampled_from(["serial", "parallel", "try", "timeout"])
    return st.tuples(kinds, st.lists(inner, min_size=1, max_size=3))


TREES = st.recursive(st.sampled_from([0, 0, 0, 1, 7]), _holding, max_leaves=5)


def _action(tree) -> dict:
    if isinstance(tree, int):
        return sh(f"echo ran; exit {tree}")
    kind, held = tree
    if kind in ("serial", "parallel"):
        return {kind: {"actions": [_action(each) for each in held]}}
    limit = {"timeout_ms": 60_000} if kind == "timeout" else {}
    return {kind: {"action": _action(held[0]), **limit}}


def _expected(tree) -> tuple[set[int], int]:
    """Return the acceptable exit statuses and the number of processes that run.

    Several statuses may be acceptable, because concurrent actions can fail in any order.
    """
    if isinstance(tree, int):
        return {tree}, 1
    kind, held = tree
    if kind == "try":
        return {0}, _expected(held[0])[1]
    if kind == "timeout":
        return _expected(held[0])
    if kind == "parallel":
        found = [_expected(each) for each in held]
        bad = {status for statuses, _ in found for status in statuses if status}
        return bad or {0}, sum(count for _, count in found)
    count = 0
    for each in held:
        statuses, ran = _expected(each)
        count += ran
        if statuses != {0}:
            return statuses, count
    return {0}, count


@settings(max_examples=25, deadline=None)
@given(TREES)
def test_the_exit_status_of_a_tree_follows_from_its_actions(
    tmp_path_factory: pytest.TempPathFactory, tree
) -> None:
    statuses, count = _expected(tree)
    status, lines = Stage(tmp_path_factory.mktemp("tree"), "").run(_action(tree))
    assert status in statuses
    assert lines.count("ran") == count
