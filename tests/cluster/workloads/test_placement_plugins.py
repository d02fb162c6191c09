"""The manual's example strategies, and the inputs of placement plugins in a real cluster."""

import json
import shlex

import pytest

from tests.cluster.dev import dev_cluster
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.repo.tree import ROOT

pytestmark = pytest.mark.cluster

EXAMPLE = ROOT / "docs/examples/strategies"
REPORTING = """
from diegod.plugins import FilterPlugin, hookimpl

class Reporting:
    def admits(self, cells, work):
        return (cells.measured.age_s < 0) | (not work.parameter("report"))

    def explain(self, cells, work, refused):
        known = (cells.measured.age_s < 30) & (cells.measured.memory_mb > 0)
        return f"{work.parameter('report')} in {work.domain} with {known.sum()} measured"

@hookimpl
def diegod_filters():
    yield FilterPlugin("reporting", "1.11", Reporting)
"""


@pytest.fixture
def terminal(tmp_path):
    info = tmp_path / "site/examples-1.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: examples\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[diegod]\na = diegod_strategies\nb = reporting\n")
    (info.parent / "reporting.py").write_text(REPORTING)
    return new_terminal(tmp_path / "home").with_environ(
        PYTHONPATH=f"{info.parent}:{EXAMPLE}", PYTHONDONTWRITEBYTECODE="1"
    )


def test_simulate_compares_the_examples_as_their_page_shows(terminal):
    session = (EXAMPLE / "README.md").read_text().split("$ diegod ")[1].split("```")[0]
    command, _, expected = session.partition("\n")
    words = [str(EXAMPLE / x) if x.endswith(".json") else x for x in shlex.split(command)]
    assert terminal.run(*words).succeeded().out == expected
    assert "available: spread" in terminal.run(*words, "--strategy", "other").err


def test_a_parameter_changes_the_cheapest_cell(terminal):
    cells = [
        {"cell_id": "a", "optional_tags": ["price=0.25", "spot=0.9"]},
        {"cell_id": "b", "optional_tags": ["price=0.9", "spot=0.25"]},
        {"cell_id": "c"},
    ]
    work = [{"task_guid": "t1"}, {"task_guid": "t2", "parameters": {"price-tag": "spot"}}]
    given = json.dumps({"cells": cells, "work": work}).encode()
    done = terminal.run("simulate", "-", "--strategy", "cheapest", "-o", "name", given=given)
    assert done.succeeded().out.split() == ["a", "b"]


def test_plugins_get_parameters_and_measurements_and_numbers_are_compared(terminal):
    def apply(name, placement):
        action = {"run": {"path": "sleep", "args": ["600"]}}
        spec = {"kind": "lrp", "process_guid": name, "rootfs": "preloaded:busybox", "instances": 1}
        given = json.dumps(spec | {"action": action, "placement": placement}).encode()
        return dev.run("apply", "-", "--detach", given=given).succeeded()

    tagged = terminal.with_environ(DIEGOD_CELL__OPTIONAL_PLACEMENT_TAGS='["price=0.9"]')
    with dev_cluster(tagged, "exec") as dev:
        apply("reported", {"strategy": "least-loaded", "parameters": {"report": "blue"}})
        warning = apply("versions", {"constraints": ["tag.price < 0.25"]}).err
        assert "with 0.9 meets it. To compare numbers, write: number(tag.price) < 0.25" in warning
        assert "warning" not in apply("numbers", {"constraints": ["number(tag.price) < 0.25"]}).err
        assert "warning" not in apply("listed", {"constraints": ["tag.x not in <a, b>"]}).err
        for name, text in (
            ("numbers/0", "has tag.price 0.9, but the constraint is number(tag.price) < 0.25"),
            ("versions/0", "RUNNING"),
            ("reported/0", "blue in default with 2 measured"),
        ):
            until(text, lambda name=name, text=text: text in dev.run("explain", name).out, 60)
