"""The health and metrics endpoints of a process, over real HTTP."""

import asyncio
import time
import urllib.error
import urllib.request
from collections.abc import AsyncIterator

import pytest

from diegod.telemetry import endpoint
from diegod.telemetry.endpoint import HealthEndpoint
from diegod.telemetry.health import Durations, Figure, Health


class Asker:
    def __init__(self, endpoint: HealthEndpoint, port: int) -> None:
        self.endpoint = endpoint
        self._port = port

    async def get(self, path: str) -> tuple[int, str]:
        return await asyncio.to_thread(self.fetch, path)

    def fetch(self, path: str) -> tuple[int, str]:
        url = f"http://127.0.0.1:{self._port}{path}"
        try:
            with urllib.request.urlopen(url, timeout=10) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()


@pytest.fixture
async def asker() -> AsyncIterator[Asker]:
    served = HealthEndpoint(asyncio.get_running_loop())
    port = served.start("127.0.0.1", 0)
    yield Asker(served, port)
    served.stop()


async def test_a_starting_process_is_live_but_not_ready(asker: Asker) -> None:
    assert await asker.get("/livez") == (200, "ok\n")
    assert await asker.get("/readyz") == (503, "starting\n")


async def test_readiness_reflects_the_health_of_the_role(asker: Asker) -> None:
    problems = ["", "it knows no leader"]
    asker.endpoint.watch(lambda: Health(problems.pop(0)))
    assert await asker.get("/readyz") == (200, "ok\n")
    assert await asker.get("/healthz") == (503, "it knows no leader\n")


async def test_metrics_are_served_in_the_prometheus_format(asker: Asker) -> None:
    figures = (Figure("cell_containers", 3, "containers"), Figure("tasks_total", 7, "tasks"))
    asker.endpoint.watch(lambda: Health("", figures))
    status, text = await asker.get("/metrics")
    assert status == 200
    assert {"diegod_ready 1.0", "diegod_cell_containers 3.0", "diegod_tasks_total 7.0"} <= set(
        text.splitlines()
    )
    assert "# HELP diegod_cell_containers containers" in text
    assert "process_resident_memory_bytes" in text


@pytest.mark.integration
async def test_a_blocked_event_loop_fails_the_liveness_check(
    asker: Asker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(endpoint, "_ANSWER_S", 0.1)
    asking = asyncio.get_running_loop().run_in_executor(None, asker.fetch, "/livez")
    time.sleep(0.5)  # block the event loop
    assert await asking == (503, "the role's event loop is not responding\n")


async def test_an_unknown_path_returns_404(asker: Asker) -> None:
    assert (await asker.get("/etc/passwd"))[0] == 404


async def test_metrics_support_labels_and_duration_histograms(asker: Asker) -> None:
    durations = Durations((0.1, 1.0))
    for duration_s in (0.05, 0.1, 0.5, 7.0):
        durations.note(duration_s)
    figures = (
        Figure("cell_state_containers", 1, "by state", {"state": "running"}),
        durations.histogram("write_duration_seconds", "of a write"),
        Figure("cell_state_containers", 2, "by state", {"state": 'a "quoted" one'}),
        Figure("container_cpu_usage_seconds_total", 1.5, "as cAdvisor names it"),
    )
    asker.endpoint.watch(lambda: Health("", figures))
    _, text = await asker.get("/metrics")
    lines = text.splitlines()
    assert 'diegod_cell_state_containers{state="a \\"quoted\\" one"} 2.0' in lines
    assert lines.count("# TYPE diegod_cell_state_containers gauge") == 1
    assert "# TYPE container_cpu_usage_seconds_total counter" in lines
    counts = [line.rpartition(" ")[2] for line in lines if "write_duration_seconds_bucket{" in line]
    assert counts == ["2.0", "3.0", "4.0"]
    assert "diegod_write_duration_seconds_sum 7.65" in lines


async def test_only_a_metrics_request_triggers_measurements(
    asker: Asker, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[int] = []

    async def measure() -> list[Figure]:
        asked.append(1)
        if len(asked) > 1:
            await asyncio.sleep(60)
        return [Figure("cell_logs_bytes", 5, "of logs")]

    asker.endpoint.watch(lambda: Health("", (Figure("known", 1, "at once"),), measure))
    await asker.get("/readyz")
    assert asked == []
    assert "diegod_cell_logs_bytes 5.0" in (await asker.get("/metrics"))[1]
    monkeypatch.setattr(endpoint, "_MEASURED_S", 0.1)
    _, text = await asker.get("/metrics")
    assert "diegod_known 1.0" in text, "what takes too long takes nothing else along"
    assert "diegod_cell_logs_bytes" not in text
