"""Mutants of the controller of databases, and of the commands that store its operations."""

from itertools import count

from diegod.raftbbs.core.databases.lookup import stored_database
from diegod.v1.database_pb2 import Database
from tests.mutants.mutant import Mutant
from tests.mutants.surgery import all_of, around, rewrite, rule, says

_CONTROLLER = "raftbbs.controllers.databases"
_STORY = ("tests/sim/test_database_operations.py::test_the_invariants_hold_under_all_faults",)
_TESTS = "controllers/databases/test_operations.py::"
_UPDATES = (f"{_TESTS}test_updates_retain_each_other_and_lrp_update_and_lrp_stop",)
_calls = count()


def _new_password(original, work, purpose):
    return original(work, f"{purpose} {next(_calls)}" if purpose.startswith("role.") else purpose)


def _any_record(decide, view, command, context):
    record = stored_database(view, command.stored.domain, command.stored.name) or Database()
    command.record_revision, command.replaced_revision = record.revision, record.operation.revision
    return decide(view, command, context)


def _any_progress(decide, view, command, context):
    record = stored_database(view, command.stored.domain, command.stored.name) or Database()
    command.stored.operation.revision = record.operation.revision
    return decide(view, command, context)


DATABASE_OPERATIONS: tuple[Mutant, ...] = (
    Mutant(
        "start_database_operation/revision",
        "core",
        "two requests that were checked at the same time both start",
        rule("start_database_operation", _any_record),
        (f"{_TESTS}test_a_request_that_was_checked_before_a_change_is_not_started",),
        command="start_database_operation",
    ),
    Mutant(
        "save_database_operation/revision",
        "core",
        "an earlier leader returns an operation to an earlier step",
        rule("save_database_operation", _any_progress),
        (f"{_TESTS}test_the_outdated_progress_of_an_earlier_leader_is_not_saved",),
        command="save_database_operation",
    ),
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
        (f"{_TESTS}test_a_deletion_cancels_a_creation_whose_later_writes_are_rejected",),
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
        _UPDATES,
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
        _UPDATES,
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
