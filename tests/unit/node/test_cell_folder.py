"""Where a cell keeps what it has."""

from dataclasses import replace
from pathlib import Path

import pytest

from diegod.config.load import load_settings
from diegod.node.cell_parts.description import data_folder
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
