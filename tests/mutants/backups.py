"""Mutants of the rules for off-site backups."""

from typing import Any

from diegod.models.backups.volumes import destination_id
from diegod.raftbbs.core.cluster.backups import stored_backups
from tests.mutants.mutant import Mutant
from tests.mutants.surgery import rule


def _for_any_destination(decide: Any, view: Any, command: Any, context: Any) -> Any:
    command.address = stored_backups(view).destination.address
    return decide(view, command, context)


def _for_any_repository(decide: Any, view: Any, command: Any, context: Any) -> Any:
    command.destination_id = destination_id(stored_backups(view).destination)
    return decide(view, command, context)


BACKUPS: tuple[Mutant, ...] = (
    Mutant(
        "report_backup/address",
        "core",
        "a backup to the previous repository is shown for the new one",
        rule("report_backup", _for_any_destination),
        ("core/cluster/test_backups.py::test_a_backup_applies_only_to_its_destination",),
        command="report_backup",
    ),
    Mutant(
        "report_repository/destination",
        "core",
        "the check of the previous repository is shown for the new one",
        rule("report_repository", _for_any_repository),
        (
            "api/resources/test_volume_repositories.py::test_a_check_applies_only_to_its_destination",
        ),
        command="report_repository",
    ),
)
