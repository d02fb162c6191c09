"""Mutants of the controller of databases, which the simulation of its operations must detect."""

from itertools import count

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import all_of, around, rewrite, says

_CONTROLLER = "raftbbs.controllers.databases"
_STORY = ("tests/sim/test_database_operations.py::test_the_invariants_hold_under_all_faults",)
_calls = count()


def _new_password(original, work, purpose):
    return original(work, f"{purpose} {next(_calls)}" if purpose.startswith("role.") else purpose)


DATABASE_OPERATIONS: tuple[Mutant, ...] = (
    Mutant(
        "operation-takes-no-turn",
        "databases",
        "a request replaces the running operation of its database",
        around("models.databases.operations:cancels", says(True)),
        _STORY,
    ),
    Mutant(
        "operation-has-no-fence",
        "databases",
        "a step writes although its operation was cancelled",
        all_of(
            around("raftbbs.core.databases.operations:outdated_step", says(None)),
            rewrite(
                f"{_CONTROLLER}.controller:DatabaseController._review", " or key not in active", ""
            ),
        ),
        _STORY,
    ),
    Mutant(
        "operation-ignores-lrp-update",
        "databases",
        "an update derives the server from the record alone, and undoes `lrp update`",
        rewrite(
            f"{_CONTROLLER}.steps.servers:wanted_parts",
            "work.engine, present,",
            "work.engine, None,",
        ),
        _STORY,
    ),
    Mutant(
        "operation-changes-a-stale-record",
        "databases",
        "an update lacks the settings of the previous one",
        rewrite(
            f"{_CONTROLLER}.steps.servers:wanted_parts",
            "merged_configuration(wanted,",
            "merged_configuration(type(wanted)(),",
        ),
        _STORY,
    ),
    Mutant(
        "operation-generates-a-password-again",
        "databases",
        "the server, its secret and the workloads get different passwords",
        around(f"{_CONTROLLER}.work:DatabaseWork.password", _new_password),
        _STORY,
    ),
    Mutant(
        "operation-retains-the-old-password",
        "databases",
        "a rotation changes only the secret, so a running server accepts the replaced password",
        rewrite(
            f"{_CONTROLLER}.steps.rotation:_apply",
            "for key in keys})\n        command",
            "for key in ()})\n        command",
        ),
        _STORY,
    ),
    Mutant(
        "operation-continues-in-a-new-epoch",
        "databases",
        "the leader finishes an operation that a user can have cancelled since the backup",
        all_of(
            rewrite(
                f"{_CONTROLLER}.controller:DatabaseController._continue",
                "if is_inherited:",
                "if False:",
            ),
            around("raftbbs.core.databases.operations:outdated_step", says(None)),
        ),
        _STORY,
    ),
)
