"""LRPs from the command line: restarts, scaling, health checks and failure reports."""

import json
import signal
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster import golden
from tests.cluster.dev import ONLY_EXEC, Dev
from tests.cluster.leftovers import container_pids
from tests.cluster.roles import Processes, new_site
from tests.cluster.terminal import Done, Terminal, ended
from tests.cluster.waiting import until

GOES_ON = "trap 'exit 0' TERM; echo up $CF_INSTANCE_INDEX; sleep 600 & wait"

#: A spec with twelve different errors. Each gets one line in the output.
FAULTY = """\
kind: lrp
process_guid: web shop
instances: "3"
rootfs: busybox
memroy_mb: 3
cpu_weight: 20
cpu_weight: 30
action:
  run: {path: /bin/web, args: [1.10]}
environment_variables: {DIEGOD_X: "1"}
ports:
  - {name: http, container_port: 8080}
  - {name: admin, container_port: 80800}
check_definition:
  checks:
    - {http_check: {port: 8080}, tcp_check: {port: 8080}}
stop_timeout_ms: -1
placement_tags: public
max_pids:
"""
ITS_FAULTS = [
    (2, "process_guid"),
    (3, "instances"),
    (4, "rootfs"),
    (5, "memroy_mb"),
    (7, "cpu_weight"),
    (9, "action.run.args[0]"),
    (10, "environment_variables.DIEGOD_X"),
    (13, "ports[1].container_port"),
    (16, "check_definition.checks[0].tcp_check"),
    (17, "stop_timeout_ms"),
    (18, "placement_tags"),
    (19, "max_pids"),
]


def ps(dev: Dev, name: str) -> list[dict[str, Any]]:
    return dev.run("lrp", "ps", "-o", "json", name).succeeded().records


def rm(dev: Dev, name: str) -> None:
    dev.run("lrp", "rm", "-y", name).succeeded()
    until(f"no instance of {name}", lambda: not dev.run("lrp", "ps").out.count(f"{name}/"))


def run_lrp(dev: Dev, name: str, *words: str, timeout_s: float = 60.0) -> Done:
    return dev.run("lrp", "run", name, *words, timeout_s=timeout_s)


def web_spec(dev: Dev, name: str, **fields: object) -> str:
    """Return the spec of a web server with all definition fields, plus the test's overrides."""
    path, *args = dev.host.web
    document: dict[str, object] = {
        "kind": "lrp",
        "process_guid": name,
        "instances": 2,
        "rootfs": "preloaded:busybox",
        "action": {"run": {"path": path, "args": args}},
        "memory_mb": 64,
        "disk_mb": 32,
        "cpu_weight": 20,
        "max_pids": 64,
        "environment_variables": {"COUNTRY": "no", "VERSION": "1.10", "EMPTY": ""},
        "ports": [{"name": "http", "container_port": 8080}],
        "check_definition": {"checks": [{"http_check": {"port": 8080, "path": "/"}}]},
        "start_timeout_ms": 30_000,
        "stop_signal": "TERM",
        "stop_timeout_ms": 1_000,
        "crash_policy": {"immediate_restarts": 2, "backoff_ms": 30_000, "max_restarts": 5},
        "metric_tags": {"team": "shop"},
        "annotation": "owner: shop\n",
    }
    lines = (f"{key}: {json.dumps(value)}" for key, value in (document | fields).items())
    return "\n".join(lines) + "\n"


def test_a_web_server_is_started_scaled_and_removed(dev: Dev) -> None:
    file = dev.terminal.home / "web.yaml"
    file.write_text(web_spec(dev, "web"))
    started = dev.run("apply", str(file)).succeeded()
    assert started.stdout == b""
    assert "web is running: 2 of 2" in started.err
    rows = ps(dev, "web")
    assert [(row["index"], row["state"], row["routable"]) for row in rows] == [
        (0, "RUNNING", True),
        (1, "RUNNING", True),
    ]
    assert {row["cell_id"] for row in rows} == {"cell-1", "cell-2"}, "spread"
    assert [status_of(row) for row in rows] == [200, 200]
    [listed] = [r for r in dev.run("lrp", "ls", "-o", "json").records if r["process_guid"] == "web"]
    assert listed["counts"]["running"] == 2

    scaled = dev.run("lrp", "scale", "web", "3").succeeded()
    assert "web: 2 → 3" in scaled.err
    until("a third", lambda: [r["state"] for r in ps(dev, "web")] == ["RUNNING"] * 3)
    dev.run("lrp", "scale", "web", "1").succeeded()
    until("one alone", lambda: [r["index"] for r in ps(dev, "web")] == [0])
    assert status_of(ps(dev, "web")[0]) == 200
    assert ps(dev, "web")[0]["instance_guid"] == rows[0]["instance_guid"], "the first one stays"

    assert "web/0" in dev.run("lrp", "show", "web").succeeded().out
    rm(dev, "web")
    gone = dev.run("lrp", "show", "web")
    assert (gone.status, gone.out) == (3, "")
    until("no container", lambda: not container_pids(dev))


def status_of(row: dict[str, Any]) -> int:
    """Return the instance's HTTP status, requested through its mapped port."""
    [port] = row["net_info"]["ports"]
    url = f"http://{row['net_info']['address']}:{port['host_port']}/"
    with urllib.request.urlopen(url, timeout=5) as reply:
        status: int = reply.status
        return status


@ONLY_EXEC
def test_applying_the_output_of_lrp_show_changes_nothing(dev: Dev) -> None:
    file = dev.terminal.home / "round.yaml"
    file.write_text(web_spec(dev, "round"))
    dev.run("apply", str(file)).succeeded()
    shown = dev.run("lrp", "show", "-o", "yaml", "round").succeeded()
    before = until("a stable first version", lambda: rolled_out(dev, "round"))
    again = dev.run("apply", "-", given=shown.stdout).succeeded()
    assert "round: no change" in again.err
    after = dev.run("lrp", "show", "-o", "json", "round").record
    assert after["desired_lrp"]["provenance"] == before["desired_lrp"]["provenance"]
    assert dev.run("lrp", "show", "-o", "yaml", "round").stdout == shown.stdout
    dev.run("lrp", "scale", "round", "1").succeeded()
    scaled = dev.run("lrp", "show", "-o", "yaml", "round").succeeded()
    assert "\ninstances: 1\n" in scaled.out
    assert "no change" in dev.run("apply", "-", given=scaled.stdout).succeeded().err
    rm(dev, "round")


def rolled_out(dev: Dev, name: str) -> dict[str, Any] | None:
    """Return the LRP if its rollout has finished. Until then, the brain changes its row."""
    shown = dev.run("lrp", "show", "-o", "json", name).record
    return shown if shown["desired_lrp"]["rollout"]["state"] == "DONE" else None


@ONLY_EXEC
def test_a_changed_definition_replaces_every_instance(dev: Dev) -> None:
    run_lrp(dev, "newer", "-n", "2", "sh", "-c", GOES_ON).succeeded()
    before = {row["instance_guid"] for row in ps(dev, "newer")}
    changed = run_lrp(dev, "newer", "-n", "2", "sh", "-c", f"true; {GOES_ON}").succeeded()
    assert "newer is running: 2 of 2" in changed.err

    def is_replaced() -> bool:
        rows = ps(dev, "newer")
        return len(rows) == 2 and not before & {row["instance_guid"] for row in rows}

    until("two new ones", is_replaced, 30.0)
    rm(dev, "newer")


@ONLY_EXEC
def test_logs_shows_the_output_of_each_instance(dev: Dev) -> None:
    run_lrp(dev, "talk", "-n", "2", "sh", "-c", GOES_ON).succeeded()
    for index in (0, 1):
        expected = f"up {index}\n"
        until(expected, lambda: dev.run("logs", f"talk/{index}").out == expected)  # noqa: B023
    both = dev.run("logs", "talk").succeeded().out
    assert sorted(line.split() for line in both.splitlines()) == [
        ["talk/0", "up", "0"],
        ["talk/1", "up", "1"],
    ]
    assert dev.run("logs", "talk/7").status == 3
    rm(dev, "talk")


@ONLY_EXEC
def test_a_crash_loop_is_reported_with_its_reason(dev: Dev) -> None:
    run_lrp(dev, "oops", "--detach", "sh", "-c", "echo last words; exit 7").succeeded()

    def waits() -> dict[str, Any] | None:
        """Return the row once it is in backoff, which follows the immediate restarts."""
        [row] = ps(dev, "oops")
        return row if (row["state"], row["crash_count"]) == ("CRASHED", 3) else None

    row = until("three crashes", waits)
    assert row is not None
    assert row["crash_reason"] == "exited with status 7; last output: last words"
    shown = dev.run("lrp", "ps", "oops").succeeded().out
    assert "CRASHED" in shown
    assert "exited with status 7" in shown
    assert dev.run("logs", "oops/0").stdout == b"last words\n"
    rm(dev, "oops")


def test_a_missing_executable_is_named_in_the_error(dev: Dev) -> None:
    done = run_lrp(dev, "nope", "/no/such/program")
    assert (done.status, done.out) == (1, "")
    last = done.err.splitlines()[-1]
    assert last.startswith("diegod: nope/0 crashed 3 times, restarting in 30 s: ")
    assert "/no/such/program" in last
    assert [row["state"] for row in ps(dev, "nope")] == ["CRASHED"]
    rm(dev, "nope")


def test_a_killed_instance_is_restarted(dev: Dev) -> None:
    run_lrp(dev, "back", "sh", "-c", GOES_ON).succeeded()
    [pid] = container_pids(dev).values()
    dev.terminal.shell(f"kill -9 {pid}").succeeded()
    until("another process", lambda: [p for p in container_pids(dev).values() if p != pid])
    until("it runs", lambda: [row["state"] for row in ps(dev, "back")] == ["RUNNING"])
    assert [row["crash_count"] for row in ps(dev, "back")] == [1]
    rm(dev, "back")


@ONLY_EXEC
def test_a_404_response_fails_the_health_check(dev: Dev) -> None:
    file = dev.terminal.home / "lost.yaml"
    checks = {"checks": [{"http_check": {"port": 8080, "path": "/no-such-page"}}]}
    once = {"immediate_restarts": 0, "backoff_ms": 30_000}
    # The server must listen before the last check. Python can start too slowly on a busy machine.
    httpd = {"run": {"path": "sh", "args": ["-c", "exec busybox httpd -f -p $PORT -h /tmp"]}}
    file.write_text(
        web_spec(
            dev,
            "lost",
            instances=1,
            action=httpd,
            check_definition=checks,
            start_timeout_ms=3_000,
            crash_policy=once,
        )
    )
    done = dev.run("apply", str(file))
    assert done.status == 1, done.shown
    assert "404" in done.err.splitlines()[-1]
    [row] = ps(dev, "lost")
    assert (row["state"], row["routable"]) == ("CRASHED", False)
    assert "404" in row["crash_reason"]
    rm(dev, "lost")


@ONLY_EXEC
def test_a_placement_failure_is_reported_with_its_reason(dev: Dev) -> None:
    done = run_lrp(dev, "big", "-m", "8000000", "true")
    assert (done.status, done.out) == (6, "")
    assert "big/0 could not be placed: " in done.err
    assert "memory" in done.err
    assert "diegod lrp rm big" in done.err
    rm(dev, "big")


@ONLY_EXEC
def test_ctrl_c_stops_watching_but_does_not_stop_the_lrp(dev: Dev) -> None:
    process = dev.terminal.start("lrp", "run", "far", "-n", "3", "-m", "8000000", "true")
    stderr = process.stderr
    assert stderr is not None
    until("the command waits", lambda: stderr.readline().startswith(b"far is starting"), 60)
    process.send_signal(signal.SIGINT)
    done = ended(process)
    assert done.status == 130, done.shown
    assert "stopped waiting; the cluster continues. See diegod lrp show far" in done.err
    assert "Traceback" not in done.err
    assert dev.run("lrp", "show", "far").status == 0
    rm(dev, "far")


@pytest.fixture
def idle_bbs(terminal: Terminal) -> Iterator[Terminal]:
    """A user of a BBS that has no other client. A dev cluster's router writes once a minute."""
    site = new_site(terminal)
    site.add("bbs", "bbs-1")
    site.issue("user", "alice", site.folder / "alice")
    site.furnish()
    site.init_stores()
    processes = Processes(site)
    try:
        processes.start("bbs-1")
        user = site.user()
        user.run("lrp", "ls").succeeded()  # waits for the election
        yield user
    finally:
        processes.end()


def test_all_spec_errors_are_reported_together_and_nothing_is_stored(idle_bbs: Terminal) -> None:
    file = idle_bbs.home / "web.yaml"
    file.write_text(FAULTY)
    listing = ("user", "credentials", "--list")
    until("the client's certificate is recorded", lambda: "current" in idle_bbs.run(*listing).out)
    before = idle_bbs.run("bbs", "status", "-o", "json").record["revision"]
    done = idle_bbs.run("apply", str(file))
    assert (done.status, done.out) == (2, "")
    *lines, last = done.err.splitlines()
    assert last == "diegod: nothing was stored"
    assert [line.partition(": ")[0] for line in lines] == [
        f"{file}:{line} {path}" for line, path in ITS_FAULTS
    ]
    assert idle_bbs.run("lrp", "ls").succeeded().out.count("web") == 0
    assert idle_bbs.run("bbs", "status", "-o", "json").record["revision"] == before


@ONLY_EXEC
def test_no_file_is_applied_if_one_is_invalid(dev: Dev) -> None:
    good, bad = dev.terminal.home / "good.yaml", dev.terminal.home / "bad.yaml"
    good.write_text(web_spec(dev, "good"))
    bad.write_text(web_spec(dev, "bad", cpu_weight=0))
    done = dev.run("apply", str(good), str(bad))
    assert (done.status, done.out) == (2, "")
    assert f"{bad}:" in done.err
    assert dev.run("lrp", "show", "good").status == 3


@pytest.fixture(scope="module")
def kept(dev: Dev) -> Iterator[None]:
    run_lrp(dev, "kept", "--port", "8080", "sh", "-c", GOES_ON).succeeded()
    yield
    rm(dev, "kept")


@ONLY_EXEC
@pytest.mark.parametrize(
    ("command", "file"),
    [
        (["lrp", "ls"], "lrp-ls"),
        (["lrp", "ps", "kept"], "lrp-ps"),
        (["lrp", "show", "kept"], "lrp-show"),
        (["lrp", "scale", "kept", "1"], "lrp-scale"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
@pytest.mark.usefixtures("kept")
def test_json_has_the_keys_of_the_golden_file(dev: Dev, command: list[str], file: str) -> None:
    done = dev.run(*command, "-o", "json").succeeded()
    assert done.records
    assert set.intersection(*(golden.missing(record, file) for record in done.records)) == set()


@ONLY_EXEC
def test_rm_does_not_prompt_without_a_terminal(dev: Dev) -> None:
    run_lrp(dev, "asked", "--detach", "sh", "-c", GOES_ON).succeeded()
    assert "asked is removed" in dev.run("lrp", "rm", "asked").succeeded().err
    assert dev.run("lrp", "rm", "asked").status == 3
