"""A document that an earlier release stored is applied again."""

import pytest

from diegod.models.validation.defaults import fill_defaults
from diegod.models.validation.former_defaults import is_same_document
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.models.samples import a_task, an_lrp

_CHECKS = {
    "checks": [{"http_check": {"port": 8080, "path": "/healthz"}}],
    "readiness_checks": [{"tcp_check": {"port": 8080}, "timeout_ms": 2000}],
    "startup_checks": [{"tcp_check": {"port": 8080}}],
}


def _requested(**changes: object) -> LrpDefinition:
    return an_lrp(check_definition=_CHECKS | changes)


def _stored_by_the_first_release() -> LrpDefinition:
    stored = _requested()
    checks = stored.check_definition
    for check in [*checks.checks, *checks.readiness_checks]:
        check.interval_ms = 30_000
    for check in [*checks.checks, *checks.readiness_checks, *checks.startup_checks]:
        check.failure_threshold = 1
    fill_defaults(stored)
    stored.update.ClearField("watch_ms")
    stored.ClearField("instances")
    return stored


def test_document_with_former_defaults_counts_as_unchanged():
    assert is_same_document(_stored_by_the_first_release(), _requested())


@pytest.mark.parametrize(
    "changes",
    [
        {"checks": [{"http_check": {"port": 8080, "path": "/healthz"}, "interval_ms": 10_000}]},
        {"checks": [{"http_check": {"port": 8080, "path": "/healthz"}, "failure_threshold": 3}]},
        {"startup_checks": [{"tcp_check": {"port": 8080}, "interval_ms": 30_000}]},
        {"startup_checks": []},
    ],
)
def test_explicit_change_to_a_check_counts_as_a_change(changes):
    assert not is_same_document(_stored_by_the_first_release(), _requested(**changes))


def test_comparison_does_not_modify_its_arguments():
    stored, requested = _stored_by_the_first_release(), _requested()
    is_same_document(stored, requested)
    assert stored == _stored_by_the_first_release()
    assert requested == _requested()


@pytest.mark.parametrize("make", [a_task, an_lrp])
def test_default_priority_is_not_stored(make):
    """Otherwise, every document of an earlier release would count as changed when applied again."""
    for given in ({}, {"priority": 50}):
        completed = make(**given)
        fill_defaults(completed)
        assert not completed.HasField("priority")
