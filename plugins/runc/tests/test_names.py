"""Names of host resources are short enough, and unique to their owner."""

from pathlib import Path

import pytest
from diegod.contracts.backend import Owner
from diegod.oci.names import Names, short_id
from hypothesis import given
from hypothesis import strategies as st

RUN = Path("/run/diegod")
OWNERS = st.builds(Owner, st.text(max_size=20), st.text(max_size=20))


@pytest.mark.integration
@given(OWNERS, st.integers(0, 0xFFFF))
def test_interface_names_fit_in_15_characters(owner: Owner, slot: int) -> None:
    names = Names.of(owner, Path("/run/diegod"))
    assert len(names.bridge) <= 15
    assert len(names.veth(slot)) <= 15


@given(OWNERS, OWNERS)
def test_different_cells_have_different_short_ids(one: Owner, other: Owner) -> None:
    assert (one == other) == (short_id(one, RUN) == short_id(other, RUN))


def test_different_run_directories_give_different_short_ids() -> None:
    owner = Owner("c", "cell-1")
    assert short_id(owner, RUN) != short_id(owner, Path("/run/other"))


def test_short_ids_differ_if_cluster_and_cell_ids_concatenate_to_the_same_text() -> None:
    assert short_id(Owner("a", "bc"), RUN) != short_id(Owner("ab", "c"), RUN)


def test_interface_names_do_not_match_another_cells_prefixes() -> None:
    mine, theirs = (Names.of(Owner("c", cell), Path("/run")) for cell in ("1", "2"))
    assert not theirs.veth(2).startswith((mine.bridge, mine.veth_prefix))
    assert not theirs.bridge.startswith((mine.bridge, mine.veth_prefix))


def test_socket_name_is_short_even_for_a_long_handle() -> None:
    assert len(Names.socket("x" * 128)) == 12


def test_bridge_mac_is_a_unicast_address_derived_from_the_short_id() -> None:
    names = Names("0a1b2c3d", Path("/run"))
    assert names.bridge_mac == "02:0a:1b:2c:3d:01"
