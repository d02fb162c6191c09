"""`drain_timeout`, `start_timeout` and `http_check` in `x-diegod`."""

from pathlib import Path

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from diegod.v1.definition_pb2 import HttpCheck
from tests.unit.specs.compose.projects import lrp, project, told

WEB = "services:\n  web:\n    image: shop\n    x-diegod:\n"
SETTINGS = """\
      drain_timeout: 2m
      start_timeout: 5m
      http_check:
        {path: /up, host: shop.test, headers: {X-Forwarded-Proto: https}, statuses: [200-399, 401]}
      routes: [{hostname: shop.test, port: 8000}]
"""


def test_the_settings_are_read_and_exported(tmp_path: Path) -> None:
    first = lrp(project(tmp_path, WEB + SETTINGS))
    text, _ = exported([first])
    headers, statuses = {"X-Forwarded-Proto": "https"}, ["200-399", "401"]
    wanted = HttpCheck(port=8000, path="/up", host="shop.test", headers=headers, statuses=statuses)
    for web in (first, lrp(project(tmp_path, text))):
        assert (web.drain_timeout_ms, web.start_timeout_ms) == (120_000, 300_000)
        assert [each.http_check for each in web.check_definition.checks] == [wanted]


def test_a_check_declares_its_port(tmp_path: Path) -> None:
    web = lrp(project(tmp_path, WEB + "      http_check: {port: 81}\n"))
    assert [each.container_port for each in web.ports] == [81]
    assert not web.HasField("drain_timeout_ms")


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("drain_timeout: 2h", "at most 1h"),
        ("http_check: {path: /}", "needs a container port"),
        ("http_check: {port: 80, status: 200}", "statuses"),
        ("http_check: {port: 80, statuses: [2xx]}", "statuses[0]"),
        ("http_check: {port: 80, path: up}", "path"),
    ],
)
def test_an_invalid_setting_is_rejected_with_its_line(tmp_path: Path, line: str, why: str) -> None:
    [refusal] = told(project(tmp_path, f"{WEB}      {line}\n"), Conversion.REFUSED)
    assert refusal.startswith("5 services.web.x-diegod.")
    assert why in refusal
