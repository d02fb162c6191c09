"""The dashboard reports only what has happened, in Chromium on a real cluster."""

import json

import pytest

from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from tests.cluster.dashboard import UNCHANGED, act, opened_dashboard, result_of, submit, visit
from tests.cluster.dev import ONLY_EXEC

pytestmark = [pytest.mark.long, pytest.mark.timeout(120), ONLY_EXEC]

SLEEP = ("--", "sleep", "600")
BUTTONS = "[...document.querySelectorAll('main button')].filter((x) => x.checkVisibility()).length"


@pytest.fixture
async def tab(dev, tmp_path):
    async with opened_dashboard(dev.terminal, tmp_path) as opened:
        yield opened
    if tasks := run(dev, "task", "ls", "-o", "name").split():
        dev.run("task", "cancel", *tasks)
        run(dev, "task", "rm", *tasks)


def run(dev, *arguments, given=b""):
    return dev.run(*arguments, given=given).succeeded().out


def apply(dev, *specs):
    run(dev, "apply", "--detach", "-", given="\n---\n".join(map(json.dumps, specs)).encode())


def script(text):
    action = {"run": {"path": "sh", "args": ["-c", text]}}
    return {"rootfs": "preloaded:busybox", "action": action, "memory_mb": 8}


async def test_a_drain_names_the_running_tasks_and_ends_as_drained(dev, tab):
    await visit(tab, "cell/cell-1", "Drain")
    run(dev, "task", "run", "--detach", "--name", "export", "--on", "cell-1", *SLEEP)
    await tab.shows("[aria-label=Tasks]", "export", "running")
    await tab.click("Drain", "main")
    await tab.shows("dialog", "these are running on it: export")
    try:
        await tab.click("Drain", "dialog")
        await tab.click("Close")
        await visit(tab, "cluster", "draining")
        run(dev, "task", "cancel", "export")
        await tab.shows("#activity", "Done", within_s=60)
        for page in ("cluster", "table", "cell/cell-1"):
            assert "draining" not in await visit(tab, page, "drained")
        assert await result_of(tab, "cell/drain", "cell-1") == "unchanged"
        assert await result_of(tab, "cell/uncordon", "cell-1") == "done"
        assert await result_of(tab, "cell/uncordon", "cell-1") == "unchanged"
    finally:
        run(dev, "cell", "uncordon", "cell-1")


async def test_run_now_has_a_field_for_each_parameter_and_does_not_overlap(dev, tab):
    parameters = [{"name": "MONTH", "required": True}, {"name": "PAUSE", "default_value": "0"}]
    task = script('echo "report of $MONTH"; exec sleep $PAUSE')
    spec = {"kind": "task_schedule", "name": "report", "parameters": parameters, "task": task}
    apply(dev, spec)
    try:
        await visit(tab, "schedule/report", "Run now")
        await tab.click("Run now", "main")
        await tab.shows("dialog", "MONTH", "PAUSE", "Default: 0")
        assert (
            await tab.value("document.querySelector('dialog :invalid:is(input)').name") == "MONTH"
        )
        assert await tab.violations() == []
        await submit(tab, "Run now", "Done.", "report of May=5", "MONTH=May=5", MONTH="May=5")
        await tab.click("Close")

        running = run(dev, "task", "dispatch", "report", "-p", "MONTH=1", "-p", "PAUSE=600").strip()
        await act(tab, "Run now", "Failed", f"task {running} from an earlier run", MONTH="June")
        assert len(run(dev, "task", "ls", "-o", "name").split()) == 2
        apply(dev, spec | {"allow_overlap": True, "max_running": 2})
        await act(tab, "Run now", "Done.", "report of June", MONTH="June")
        run(dev, "task", "dispatch", "report", "-p", "MONTH=2", "-p", "PAUSE=600")
        await act(tab, "Run now", "Failed", "2 earlier runs", MONTH="July")
    finally:
        run(dev, "task", "schedule", "rm", "report")


async def test_a_service_is_done_only_after_a_change_and_its_page_empties_with_it(dev, tab):
    run(dev, "lrp", "run", "worker", "--min-healthy", "200ms", *SLEEP)
    try:
        await visit(tab, "lrp/worker", "Scale", "Details")
        await act(tab, "Scale", UNCHANGED)
        await act(tab, "Scale", instances="2")
        for action, values in (
            ("lrp/env", {"variable": "A", "value": "1"}),
            ("lrp/stop", {}),
            ("lrp/start", {}),
        ):
            results = [await result_of(tab, action, "worker", **values) for _ in range(2)]
            assert results == ["done", "unchanged"], action
        assert await result_of(tab, "lrp/restart", "worker") == "done"
        secret = {"variable": "A", "key": "a", "value": "1"}
        results = [await result_of(tab, "secret/set", "keys", **secret) for _ in range(2)]
        assert results == ["done", "unchanged"]
        run(dev, "secret", "rm", "keys", "-y")
    finally:
        run(dev, "lrp", "rm", "worker", "-y")
    shown = await tab.shows("main", "This LRP does not exist", "Story", within_s=30)
    assert ("Details" in shown, "Versions" in shown, await tab.value(BUTTONS)) == (False, False, 0)


async def test_a_project_is_stopped_and_started_only_once(dev, tab):
    tags = {PROJECT_TAG: "default", SERVICE_TAG: "part"}
    apply(dev, {"kind": "lrp", "name": "part", "metric_tags": tags, **script("exec sleep 600")})
    try:
        for action in ("project/stop", "project/start"):
            results = [await result_of(tab, action, "default") for _ in range(2)]
            assert results == ["done", "unchanged"], action
    finally:
        run(dev, "lrp", "rm", "part", "-y")


async def test_one_failure_among_200_tasks_is_counted_and_a_cancellation_is_not(dev, tab):
    apply(dev, {"kind": "task", "task_guid": "broken", **script("exit 3")})
    waiting = {"kind": "task", "placement": {"constraints": ["cell == none"]}, **script("true")}
    names = [f"waiting-{number}" for number in range(198)]
    apply(dev, *(waiting | {"task_guid": each} for each in names))
    run(dev, "task", "run", "--name", "fine", "--", "true")
    await visit(tab, "task/waiting-0", "Cancel the task")
    await tab.click("Cancel the task", "main")
    run(dev, "task", "cancel", *names)
    await submit(tab, "Cancel the task", UNCHANGED)
    await tab.click("Close")
    await visit(tab, "tasks", "1 failed", "198 cancelled", "1 succeeded")
    await tab.type(".filter", "failed")
    await tab.until(
        "[...document.querySelectorAll('tbody th')].map((x) => x.innerText) == 'broken'"
    )
