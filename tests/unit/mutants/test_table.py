"""The table of mutants has the required coverage, and matches the current product code."""

import subprocess
import sys

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.raftbbs import core
from tests.mutants.surgery import Surgery, TargetVanished
from tests.mutants.table import MUTANTS
from tests.mutants.trial import ROOT

pytestmark = pytest.mark.long

#: The safeguards from the design's chapter on PySyncObj. Each needs a mutant that removes it.
MEASURES = {
    "M1": "one tick, one transaction, one flush",
    "M2": "nothing is sent before the commit; a failed commit stops the process",
    "M3": "a log with checksums, bounds and an abort on truncation",
    "M4": "appends: commit cap, truncation on conflict only, no gaps or oversized entries",
    "M5": "acknowledgements: term and round echo, none beyond the log",
    "M6": "votes: voters only, once per term, pre-votes, stickiness, replies",
    "M7": "a leader without a majority steps down",
    "M8": "linearizable reads",
    "M9": "apply: our codec, deterministic, errors are returned as results",
    "M10": "snapshots",
    "M11": "our own transport",
    "M12": "only members vote, with their registered store; one change at a time",
    "M13": "no forwarding, request ids, two classes of errors",
    "M14": "admission control",
    "M15": "states are compared, and a diverged member exits",
    "M16": "the library's files match the verified version",
}
#: Commands that overwrite unconditionally by design.
WITHOUT_GUARD = {
    "report_leaving",
    "report_pulls",
    "tell_alerts",
    "remove_lrp",
    "upsert_domain",
    "set_isolation_default",
    "set_setting",
    "unset_setting",
    *("set_up_backups", "turn_off_backups", "export_recovery_file", "confirm_recovery_file"),
    "remove_backups",
    "run_backup",
    "save_login",
    "remove_login",
    "save_secret",
    "remove_secret",
    "remove_token",
    "revoke_credential",
    "remove_machine",
    "register_router",
    "port_forward",
    "hold_image",
    "control_schedule",
    *("update_database", "report_withdrawal"),
}
#: The fields in which a command specifies the state that its sender expects.
COMPARED = {
    *("row_revision", "desired_revision", "expected_revision"),
    *("attempt", "cell_incarnation", "incarnation", "token"),
}


def test_every_pysyncobj_safeguard_has_a_mutant() -> None:
    of = {mutant.of for mutant in MUTANTS.values()}
    assert [measure for measure in MEASURES if measure not in of] == []


def test_every_compare_and_set_command_has_a_mutant() -> None:
    guarded = {mutant.command for mutant in MUTANTS.values() if mutant.command}
    assert guarded | WITHOUT_GUARD == set(core.RULES)
    assert not guarded & WITHOUT_GUARD


def test_every_field_that_a_command_compares_has_a_mutant() -> None:
    compared = {
        f"{kind}/{field.name}"
        for kind in core.RULES
        for field in c.Command.DESCRIPTOR.fields_by_name[kind].message_type.fields
        if field.name in COMPARED
    }
    assert sorted(compared - set(MUTANTS)) == []


@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_a_mutant_can_be_installed_and_reverted(name: str) -> None:
    mutant = MUTANTS[name]
    assert mutant.breaks
    assert mutant.nodes
    surgery = Surgery()
    try:
        mutant.install(surgery)
    finally:
        surgery.undo()


def test_all_tests_that_must_kill_a_mutant_exist() -> None:
    nodes = sorted({node for mutant in MUTANTS.values() for node in mutant.nodes})
    arguments = ["-m", "pytest", "--collect-only", "-q", "-p", "no:cacheprovider"]
    arguments += ["-p", "tests.suite_plugin"]
    done = subprocess.run(
        [sys.executable, *arguments, "--confcutdir=tests/unit", *nodes],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    # pytest ignores an unknown parameter id if it finds another one of the same test.
    collected = {*done.stdout.splitlines()}
    collected |= {each.partition("[")[0] for each in collected}
    assert [node for node in nodes if node not in collected] == []


@pytest.mark.parametrize(
    "target",
    [
        "raftbbs.raft.nowhere:Journal.save",
        "raftbbs.raft.journal:Nobody.save",
        "raftbbs.raft.journal:Journal.nothing",
        "raftbbs.raft.journal:FIRST_INDEX",
    ],
)
def test_a_missing_mutation_target_is_an_error(target: str) -> None:
    with pytest.raises(TargetVanished):
        Surgery().around(target, lambda original: None)
    with pytest.raises(TargetVanished):
        Surgery().rule("no_such_command", lambda rule: None)
