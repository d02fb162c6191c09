"""Where a cell keeps what it has."""

from dataclasses import replace
from pathlib import Path

import pytest

from diegod.config.load import load_settings
from diegod.node.cell_parts.description import data_folder, offered_memory_mb
from diegod.raftbbs.store.environment import STORE_DIRECTORY


@pytest.mark.parametrize(
    ("roles", "has_lived_there", "below"),
    [
        (("cell",), False, "."),
        (("brain", "cell"), False, "."),
        (("bbs", "brain", "cell"), False, "cell"),
        (("bbs", "brain", "cell"), True, "."),
        ((), False, "."),
    ],
)
def test_a_folder_of_its_own_beside_a_member(
    tmp_path: Path, roles: tuple[str, ...], has_lived_there: bool, below: str
) -> None:
    config = tmp_path / "diegod.toml"
    config.write_text('[cluster]\nname = "prod"\n[node]\nid = "n1"\n')
    settings = load_settings(config, {}).settings
    node = replace(settings.node, data_dir=str(tmp_path))
    if has_lived_there:
        (tmp_path / "owner-id").touch()
    assert data_folder(replace(settings, roles=roles, node=node)) == tmp_path / below


def test_two_units_whose_roles_only_their_commands_name(tmp_path: Path) -> None:
    config = tmp_path / "diegod.toml"
    config.write_text(f'[cluster]\nname = "prod"\n[node]\nid = "n1"\ndata_dir = "{tmp_path}"\n')
    (tmp_path / STORE_DIRECTORY).mkdir()
    assert data_folder(load_settings(config, {}).settings) == tmp_path / "cell"


@pytest.mark.parametrize(
    ("host_mb", "new_mb"), [(480, 320), (960, 640), (1980, 1660), (8000, 7200)]
)
def test_only_a_new_cell_leaves_more_memory_to_a_small_host(tmp_path, host_mb, new_mb) -> None:
    assert offered_memory_mb(tmp_path, host_mb) == host_mb * 9 // 10
    (tmp_path / "reserves-host-memory").touch()
    assert offered_memory_mb(tmp_path, host_mb) == new_mb
