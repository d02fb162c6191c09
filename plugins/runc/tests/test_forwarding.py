"""All owners on a host share the `ip_forward` setting."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from diegod.oci.network.forwarding import Forwarding


def always_exists(_: str) -> bool:
    return True


@pytest.fixture
def setting(tmp_path: Path) -> Path:
    file = tmp_path / "ip_forward"
    file.write_text("0\n")
    return file


def test_sysctl_is_restored_when_the_last_cell_stops_needing_forwarding(
    tmp_path: Path, setting: Path
) -> None:
    forwarding = Forwarding(always_exists, tmp_path / "run", setting)
    forwarding.need("a")
    forwarding.need("b")
    forwarding.need("b")
    assert setting.read_text() == "1"
    forwarding.leave("b")
    assert setting.read_text() == "1"
    forwarding.leave("a")
    assert setting.read_text() == "0"


def test_forwarding_stays_enabled_if_it_was_enabled_before(tmp_path: Path, setting: Path) -> None:
    setting.write_text("1\n")
    forwarding = Forwarding(always_exists, tmp_path / "run", setting)
    forwarding.need("a")
    forwarding.leave("a")
    assert setting.read_text() == "1\n"


def test_repeated_cleanup_does_not_disable_forwarding_that_other_software_enabled(
    tmp_path: Path, setting: Path
) -> None:
    forwarding = Forwarding(always_exists, tmp_path / "run", setting)
    forwarding.leave("a")
    forwarding.need("a")
    forwarding.leave("a")
    setting.write_text("1\n")  # other software enables it
    forwarding.leave("a")
    assert setting.read_text() == "1\n"


def test_crashed_cell_does_not_keep_forwarding_enabled(tmp_path: Path, setting: Path) -> None:
    forwarding = Forwarding(lambda owner: owner != "dead", tmp_path / "run", setting)
    for owner in ("dead", "a"):
        forwarding.need(owner)
    forwarding.leave("a")
    assert setting.read_text() == "0"


def test_shared_directory_is_removed_when_the_last_cell_stops_needing_forwarding(
    tmp_path: Path, setting: Path
) -> None:
    for found in ("0", "1"):
        setting.write_text(found)
        forwarding = Forwarding(always_exists, tmp_path / "run" / "ip_forward", setting)
        forwarding.need("a")
        forwarding.need("b")
        forwarding.leave("a")
        assert (tmp_path / "run" / "ip_forward").exists()
        forwarding.leave("b")
        assert sorted(tmp_path.iterdir()) == [setting]


def test_concurrent_cells_recreate_a_removed_lock_directory(tmp_path: Path, setting: Path) -> None:
    forwardings = [Forwarding(always_exists, tmp_path / "run" / "f", setting) for _ in range(4)]

    def join_and_leave(number: int) -> None:
        for _ in range(50):
            forwardings[number].need(str(number))
            assert setting.read_text() == "1"
            forwardings[number].leave(str(number))

    with ThreadPoolExecutor() as pool:
        list(pool.map(join_and_leave, range(4)))
    assert setting.read_text() == "0"
    assert not (tmp_path / "run").exists()


def test_cleanup_also_removes_the_cells_marker_file_in_another_network_namespace(
    tmp_path: Path,
) -> None:
    """The cell died with its namespace, where forwarding was off. The host's setting stays on."""
    inner, outer, run = tmp_path / "inner", tmp_path / "outer", tmp_path / "run"
    inner.write_text("0")
    outer.write_text("1")
    Forwarding(lambda _: True, run / "ip_forward-4026", inner).need("cell")
    Forwarding(lambda _: False, run / "ip_forward", outer).leave("cell")
    assert outer.read_text() == "1"
    assert not run.exists()


def test_cell_in_another_namespace_restores_the_original_sysctl_after_an_upgrade(
    tmp_path: Path,
) -> None:
    inner, run = tmp_path / "inner", tmp_path / "run"
    inner.write_text("0")
    Forwarding(lambda _: True, run / "ip_forward", inner).need("cell")
    upgraded = Forwarding(lambda _: True, run / "ip_forward-4026", inner)
    assert upgraded.need("cell")
    upgraded.leave("cell")
    assert inner.read_text() == "0"
    assert not run.exists()
