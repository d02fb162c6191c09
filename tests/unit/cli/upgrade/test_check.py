"""`diegod upgrade check`: its options, and the check of this machine."""

from diegod.cli.upgrade import check
from diegod.cli.upgrade.findings import REFUSES
from diegod.plugins.registry import PluginSource, judged, registry
from diegod.plugins.types import RoutePlugin
from tests.unit.cli.conftest import Run


def test_the_timeout_option_of_0_6_is_accepted_but_not_listed(run: Run, monkeypatch) -> None:
    assert run("upgrade", "check", "--machine-only", "-o", "json", "--timeout-s", "5").status == 0
    assert "--timeout-s" not in run("upgrade", "check", "--help").text
    passed = []
    monkeypatch.setattr(check, "run_unpacked", lambda package, words: passed.extend(words))
    run("upgrade", "check", "new.deb", "--timeout-s", "7.5")
    assert passed[-2:] == ["--request-timeout", "7.5s"]
    assert run(*passed, "--machine-only").status == 0


def test_a_rejected_route_emitter_that_is_used_blocks_the_upgrade(tmp_path, monkeypatch):
    class Emitter:
        async def look(self): ...

    entry = judged(RoutePlugin("acme", 1, Emitter), PluginSource("acme", "1", ""), "linux")
    monkeypatch.setattr("diegod.node.plugins.load_all_plugins", lambda: registry([entry]))
    (file := tmp_path / "diegod.toml").write_text(
        '[cluster]\nname = "c"\n[node]\nid = "n"\n[router.emitters.acme]\n'
    )
    *_, found = check._of_machine(file)
    assert (found.state, "look to check" in found.finding) == (REFUSES, True)
