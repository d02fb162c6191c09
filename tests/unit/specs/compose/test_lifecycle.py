"""Restart policies and memory limits of a service."""

from pathlib import Path

import pytest

from diegod.models.definitions.resource_limits import memory_limit_mb
from diegod.models.lifecycle.restart import NeverAgain, backoff_s, restart
from diegod.specs.compose.conversion_report import Conversion
from diegod.v1.definition_pb2 import CrashPolicy, UpdatePolicy
from tests.unit.specs.compose.projects import project, told
from tests.unit.specs.compose.test_service_fields import made

CELL_MB = 8000


@pytest.mark.parametrize(
    ("fields", "on_success", "restarts"),
    [
        ("user: me", CrashPolicy.FINISH, 0),
        ("restart: ''", CrashPolicy.FINISH, 0),
        ("restart: 'no'", CrashPolicy.FINISH, 0),
        ("restart: on-failure", CrashPolicy.FINISH, None),
        ("restart: on-failure:3", CrashPolicy.FINISH, 3),
        ("restart: always", CrashPolicy.RESTART, None),
        ("restart: unless-stopped", CrashPolicy.RESTART, None),
        ("deploy: {restart_policy: {condition: none}}", CrashPolicy.FINISH, 0),
        (
            "deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}\n"
            "    restart: always",
            CrashPolicy.FINISH,
            2,
        ),
    ],
)
def test_restart_policies_are_converted(
    tmp_path: Path, fields: str, on_success: int, restarts: int | None
) -> None:
    policy = made(tmp_path, fields).crash_policy
    assert policy.on_success == on_success
    final = (n for n in range(1, 300) if restart(policy, n, 0, 0) == NeverAgain())
    assert next(final, None) == (None if restarts is None else restarts + 1)
    assert [backoff_s(policy, n) for n in (2, 3, 4, 250)] == [0, 0.4, 0.8, 60]


@pytest.mark.parametrize(
    ("more", "on_failure"),
    [
        ("user: me", UpdatePolicy.PAUSE),
        ("expose: [80]", UpdatePolicy.ROLLBACK),
        ("deploy: {update_config: {failure_action: rollback}}", UpdatePolicy.ROLLBACK),
    ],
)
def test_a_failed_run_does_not_repeat_the_previous_version(
    tmp_path: Path, more: str, on_failure: int
) -> None:
    assert made(tmp_path, f"{more}\n    restart: 'no'").update.on_failure == on_failure


@pytest.mark.parametrize(("mount", "is_ignored"), [("data:/data", True), ("data:/data:ro", False)])
def test_an_update_order_without_effect_is_reported(
    tmp_path: Path, mount: str, is_ignored: bool
) -> None:
    web = f"{{image: a, deploy: {{update_config: {{order: start-first}}}}, volumes: ['{mount}']}}"
    found = project(tmp_path, f"services: {{web: {web}}}\nvolumes: {{data: {{}}}}")
    paths = [each.split(":")[0] for each in told(found, Conversion.LEFT_OUT)]
    assert paths == ["1 services.web.deploy.update_config.order"] * is_ignored


@pytest.mark.parametrize(
    ("fields", "reserved_mb", "limit_mb"),
    [
        ("user: me", 64, CELL_MB),
        ("mem_limit: ${M:-0}", 64, CELL_MB),
        ("deploy: {resources: {limits: {memory: 0}}}", 64, CELL_MB),
        ("mem_reservation: 1g", 1024, CELL_MB),
        ("mem_limit: 1.5gb", 1536, 1536),
        ("mem_limit: 33554432", 32, 32),
        ("mem_limit: 1g\n    mem_reservation: 100m", 100, 1024),
    ],
)
def test_memory_keys_set_the_reservation_and_the_limit(
    tmp_path: Path, fields: str, reserved_mb: int, limit_mb: int
) -> None:
    lrp = made(tmp_path, fields)
    assert (lrp.memory_mb, memory_limit_mb(lrp, CELL_MB)) == (reserved_mb, limit_mb)
    assert memory_limit_mb(lrp, CELL_MB, quota_mb=2000) == min(limit_mb, 2000)


def test_the_swap_limit_includes_the_memory_limit(tmp_path: Path) -> None:
    assert made(tmp_path, "memswap_limit: 3g\n    mem_limit: 1g").container.swap_mb == 2048


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ("mem_limit: 10m, mem_reservation: 1g", "mem_limit"),
        ("ulimits: {nofile: {soft: 2, hard: 1}}", "ulimits"),
        ("oom_score_adj: 1001", "oom_score_adj"),
        ("restart: 'on-failure:x'", "restart"),
        ("deploy: {restart_policy: {condition: often}}", "deploy.restart_policy"),
    ],
)
def test_invalid_values_are_rejected(tmp_path: Path, fields: str, path: str) -> None:
    found = project(tmp_path, f"services: {{web: {{image: app, {fields}}}}}")
    (line,) = told(found, Conversion.REFUSED)
    assert f"services.web.{path}: " in line
