"""The rules that run each element of a task array at most once, and count its outcome."""

from typing import Any

from diegod.v1.record_pb2 import Task
from tests.mutants.mutant import Mutant
from tests.mutants.surgery import Install, around, nothing, rewrite, rule, says

_RULES = "raftbbs.core.tasks.arrays"


def _at_any_revision(original: Any, view: Any, command: Any, context: Any) -> Any:
    command.row_revision = view.task(command.task_guid).provenance.revision
    return original(view, command, context)


def _retaining_arrays(original: Any, row: Any, *args: Any) -> Any:
    return row if isinstance(row, Task) and row.HasField("array") else original(row, *args)


def _mutant(name: str, breaks: str, install: Install, test: str, command: str = "") -> Mutant:
    tests = (f"core/tasks/test_arrays.py::test_{test}",)
    return Mutant(name, "arrays", breaks, install, tests, command=command)


ARRAYS: tuple[Mutant, ...] = (
    *(
        _mutant(
            f"{kind}/row_revision",
            "a decision about an outdated array is applied",
            rule(kind, _at_any_revision),
            "an_outdated_or_misdirected_command_is_rejected",
            kind,
        )
        for kind in ("extend_array", "reconcile_array")
    ),
    _mutant(
        "array-restarts-at-first-index",
        "a deleted element is created and run again",
        rewrite(f"{_RULES}:extend", "[first : first + count]", "[:count]"),
        "a_deleted_element_is_counted_and_never_created_again",
    ),
    _mutant(
        "array-without-max-running",
        "more than max_running elements run",
        around(f"{_RULES}:_free_slots", says(100)),
        "the_bbs_enforces_max_running",
    ),
    _mutant(
        "array-starts-after-cancel",
        "an element starts after its array was cancelled",
        around(f"{_RULES}:stopped_array", nothing),
        "no_element_starts_after_a_cancellation",
    ),
    _mutant(
        "array-continues-after-restore",
        "a restored array creates elements that may have run since the backup",
        around("raftbbs.core.epochs:carried_over", _retaining_arrays),
        "a_restored_array_creates_no_more_elements",
    ),
    _mutant(
        "array-is-placed",
        "an array runs as a single task",
        around("models.lifecycle.task_lifecycle:allows_array", says(True)),
        "an_array_cannot_be_placed_or_failed",
    ),
    _mutant(
        "array-names-not-reserved",
        "another task gets the guid of an element",
        around("raftbbs.core.tasks.array_names:check_array_names", nothing),
        "the_names_of_elements_are_reserved",
    ),
    _mutant(
        "array-outcomes-retained",
        "a later array of the same name inherits outcomes",
        around("raftbbs.store.arrays:delete_outcomes", nothing),
        "deleting_an_array_deletes_its_elements",
    ),
)
