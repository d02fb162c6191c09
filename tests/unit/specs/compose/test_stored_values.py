"""A Compose file converts to what 0.6 has stored, so that nothing restarts or runs again."""

import pytest

from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposePlace, ComposeText
from tests.unit.specs.compose.projects import project

JOB = "name: shop\nservices: {job: {image: app, deploy: {mode: replicated-job}, %s}}"


@pytest.mark.parametrize(
    ("fields", "name"),
    [
        ("user: me", "job-56eb3a09"),
        ("mem_limit: 1g", "job-7e736f0f"),
        ("mem_reservation: 1g", "job-7e736f0f"),
        ("mem_limit: 1g, mem_reservation: 100m", "job-7e736f0f"),
        ("oom_score_adj: 5, ulimits: {nofile: {soft: 9, hard: 99}}", "job-f0d5ebf2"),
        ("pids_limit: 7, shm_size: 1.5g, stop_grace_period: 1m30s", "job-f6a93875"),
        ("security_opt: [no-new-privileges], tty: true", "job-78b01e29"),
        ("logging: {driver: none}", "job-78b01e29"),
        ("hostname: a, extra_hosts: ['a:192.0.2.1'], network_mode: bridge", "job-ff890b14"),
    ],
)
def test_a_job_retains_its_digest(tmp_path, fields, name):
    _, job = assembled(project(tmp_path, JOB % fields), {})
    assert job.task_guid == name


def part(text):
    return ComposeText(text, ComposePlace("compose.yaml", 1))


@pytest.mark.parametrize(
    ("parse", "text", "expected"),
    [
        (values.size_bytes, "0", 0),
        (values.size_bytes, "0m", 0),
        (values.size_bytes, "1.5 KiB", 1536),
        (values.size_bytes, "1099511627776", 2**40),
        (values.size_mb, "1", 1),
        (values.time_ms, "0", 0),
        (values.time_ms, "0s", 0),
        (values.time_ms, "1m0.5s", 60_500),
        (values.time_ns, "2us5ns", 2005),
    ],
)
def test_an_amount_retains_its_meaning(parse, text, expected):
    assert parse(part(text)) == expected


@pytest.mark.parametrize(
    ("parse", "text"),
    [(values.size_mb, ""), (values.size_mb, "-1"), (values.size_mb, "1s"), (values.time_ms, "5")],
)
def test_an_invalid_amount_is_rejected(parse, text):
    with pytest.raises(ComposeError):
        parse(part(text))
