"""Runs the scripted scenarios. The mutants that they kill show that they can detect bugs."""

from functools import partial
from pathlib import Path

import pytest

from tests.sim.ring import simulate
from tests.sim.scenarios import backends, host_paths, stories

pytestmark = pytest.mark.long


def test_the_guid_of_a_deleted_task_cannot_be_reused() -> None:
    assert simulate(1, tell=stories.guid_is_kept).violations == []


def test_a_clone_does_not_replace_the_original() -> None:
    assert simulate(1, tell=stories.a_clone_boots).violations == []


def test_a_member_votes_only_once_per_term(tmp_path: Path) -> None:
    assert stories.votes_of_one_term(tmp_path / "store") == ["bbs-a"]


def test_rebalancing_onto_a_new_cell_preserves_availability() -> None:
    assert simulate(1, tell=stories.a_cell_joins).violations == []


def test_volumes_that_are_used_together_are_placed_together(tmp_path: Path) -> None:
    story = partial(stories.volumes_stay_together, directory=tmp_path)
    assert simulate(1, tell=story).violations == []


def test_services_stay_with_the_data_of_their_host_paths() -> None:
    assert simulate(1, tell=host_paths.services_stay_with_their_data).violations == []


def test_a_chosen_backend_is_never_replaced() -> None:
    assert simulate(1, tell=backends.a_chosen_backend_is_never_replaced).violations == []
