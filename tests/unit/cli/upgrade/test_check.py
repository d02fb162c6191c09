"""`diegod upgrade check`, as the previous release runs it from the new package."""

from diegod.cli.upgrade import check
from tests.unit.cli.conftest import Run


def test_the_timeout_option_of_0_6_is_accepted_but_not_listed(run: Run, monkeypatch) -> None:
    assert run("upgrade", "check", "--machine-only", "-o", "json", "--timeout-s", "5").status == 0
    assert "--timeout-s" not in run("upgrade", "check", "--help").text
    passed = []
    monkeypatch.setattr(check, "run_unpacked", lambda package, words: passed.extend(words))
    run("upgrade", "check", "new.deb", "--timeout-s", "7.5")
    assert passed[-2:] == ["--request-timeout", "7.5s"]
    assert run(*passed, "--machine-only").status == 0
