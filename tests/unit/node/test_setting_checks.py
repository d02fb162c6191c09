"""The programs that cluster-wide settings need."""

from diegod.config.schema import ClusterSettings, NodeSettings, RouterSettings, Settings
from diegod.node.settings.checks import missing_programs


def test_a_program_in_sbin_is_found_without_sbin_in_path(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr("diegod.world.background._PATH", str(tmp_path))
    settings = Settings(
        cluster=ClusterSettings(name="prod"),
        node=NodeSettings(id="m1"),
        router=RouterSettings(floating_addresses=("192.0.2.1",)),
    )
    assert list(missing_programs("router", settings)) == ["router.floating_addresses"]
    (tmp_path / "keepalived").touch(0o755)
    assert missing_programs("router", settings) == {}
