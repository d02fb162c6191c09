"""Commands that change a resource need its full name; reads and generated guids allow a prefix."""

import pytest

from diegod.cli.terminal.errors import status_of
from diegod.deploy.lookup.refs import chosen, named
from diegod.models.deploy_errors import DeployError

MADE = [
    "task-3fa91200beef",
    "nightly-dispatched-3fa91200beef",
    "nightly-rerun-3fa912",
    "3fa91200beef3fa91200beef3fa91200",
    "3fa91200-beef-3fa9-1200-beef3fa91200",
]


def test_a_read_accepts_a_prefix() -> None:
    assert chosen("backup", ["backup-offsite"], "schedule") == "backup-offsite"


def test_a_change_rejects_a_prefix() -> None:
    with pytest.raises(DeployError) as refused:
        named("backup", ["backup-offsite"], "schedule", "diegod task schedule rm")
    assert status_of(refused.value.reason) == 3
    assert refused.value.message == (
        'schedule "backup" not found (similar: backup-offsite). '
        "diegod task schedule rm needs the full name"
    )


@pytest.mark.parametrize("guid", MADE)
def test_a_generated_guid_may_be_shortened(guid: str) -> None:
    upto = guid.index("3fa912") + 6
    assert named(guid[:upto], [guid, "other"], "task", "diegod task rm") == guid
    with pytest.raises(DeployError):
        named(guid[: upto - 1], [guid, "other"], "task", "diegod task rm")


@pytest.mark.parametrize(
    ("ref", "guid"),
    [
        ("nightly", "nightly-20261218T030000Z"),  # the name of a scheduled run
        ("nightly-202612", "nightly-20261218"),
        ("task-2026", "task-20261218"),
        ("nightly-rerun", "nightly-rerun-3fa912"),
        ("", "task-3fa91200beef"),
    ],
)
def test_a_prefix_without_a_random_part_does_not_match_a_guid(ref: str, guid: str) -> None:
    with pytest.raises(DeployError):
        named(ref, [guid], "task", "diegod task cancel")


def test_an_ambiguous_guid_prefix_is_rejected() -> None:
    with pytest.raises(DeployError, match="task-3fa91200beef, task-3fa912ffffff"):
        named("task-3fa912", ["task-3fa91200beef", "task-3fa912ffffff"], "task", "diegod task rm")
