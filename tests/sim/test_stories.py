"""The stories with a script hold; that they have teeth is shown by the mutants that they kill."""

from functools import partial
from pathlib import Path

import pytest

from tests.sim import host_paths, stories
from tests.sim.ring import simulate

pytestmark = pytest.mark.long


def test_a_guid_that_was_deleted_names_no_other_task() -> None:
    assert simulate(1, tell=stories.guid_is_kept).violations == []


def test_a_clone_does_not_replace_the_original() -> None:
    assert simulate(1, tell=stories.a_clone_boots).violations == []


def test_a_vote_is_given_once_a_term(tmp_path: Path) -> None:
    assert stories.votes_of_one_term(tmp_path / "store") == ["bbs-a"]


def test_a_cell_that_joins_takes_its_share_and_nothing_serves_less_meanwhile() -> None:
    assert simulate(1, tell=stories.a_cell_joins).violations == []


def test_volumes_that_are_used_together_are_placed_together(tmp_path: Path) -> None:
    story = partial(stories.volumes_stay_together, directory=tmp_path)
    assert simulate(1, tell=story).violations == []


def test_services_stay_with_the_data_of_their_host_paths() -> None:
    assert simulate(1, tell=host_paths.services_stay_with_their_data).violations == []
