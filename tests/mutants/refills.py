"""The guards that prevent a workload from starting on a volume without its data."""

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import around

_RULES = "raftbbs.core.resources.volume_refills"
_TESTS = "core/resources/test_volume_refills.py::"


def _at_any_revision(rule, view, command, context):
    command.row_revision = view.volume(command.name).provenance.revision
    return rule(view, command, context)


def _from_any_cell(rule, view, command, context):
    owner = view.volume(command.name).folders[0].cell_id
    return rule(view, command, context._replace(by=f"cell/{owner}"))


def _of_any_volume(rule, view, command, context):
    command.volume_id = view.volume(command.name).volume_id
    return rule(view, command, context)


REFILLS: tuple[Mutant, ...] = (
    Mutant(
        "volume-used-before-its-refill",
        "core",
        "a container mounts a directory that a refill is about to replace",
        around(f"{_RULES}:reject_use", lambda original, *arguments: None),
        (f"{_TESTS}test_no_container_mounts_a_directory_that_awaits_a_refill",),
    ),
    Mutant(
        "recover_volume/intact",
        "core",
        "an old backup replaces intact data",
        around(f"{_RULES}:present_cell", lambda original, *arguments: None),
        (f"{_TESTS}test_an_intact_directory_is_not_recovered",),
        command="recover_volume",
    ),
    Mutant(
        "assign_refill/row_revision",
        "core",
        "the brain overrides the cell that a user has chosen",
        lambda surgery: surgery.rule("assign_refill", _at_any_revision),
        (f"{_TESTS}test_the_brain_does_not_override_a_newer_choice",),
        command="assign_refill",
    ),
    Mutant(
        "report_refill/move",
        "core",
        "a cancelled refill replaces the newer data of a cell that has returned",
        around(f"{_RULES}:_is_assigned", lambda original, *arguments: True),
        (
            f"{_TESTS}test_only_the_current_attempt_can_finish",
            f"{_TESTS}test_a_cell_that_returns_in_time_cancels_the_refill",
            "tests/sim/test_refills.py::test_a_service_never_starts_without_its_data"
            "[cell_returns_during_the_refill]",
        ),
        command="report_refill",
    ),
    Mutant(
        "report_volume_backup/cell",
        "core",
        "a volume appears to be backed up because of another cell's report",
        lambda surgery: surgery.rule("report_volume_backup", _from_any_cell),
        (f"{_TESTS}test_only_the_directorys_cell_reports_backups",),
        command="report_volume_backup",
    ),
    Mutant(
        "report_local_backups/volume_id",
        "core",
        "a new volume appears to have the backups of an earlier one with its name",
        lambda surgery: surgery.rule("report_local_backups", _of_any_volume),
        (f"{_TESTS}test_a_cell_reports_only_its_own_local_backups_of_the_same_volume",),
        command="report_local_backups",
    ),
)
