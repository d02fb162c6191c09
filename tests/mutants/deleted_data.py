"""The guards that retain removed and replaced data for its week."""

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import around

_RULES = "raftbbs.core.resources.deleted_data"
_TESTS = "core/resources/test_deleted_data.py::"


def _in_any_domain(rule, view, command, context):
    command.domain = "default"
    return rule(view, command, context)


def _from_the_holder(rule, view, command, context):
    return rule(view, command, context._replace(by="cell/c1"))


DELETED_DATA: tuple[Mutant, ...] = (
    Mutant(
        "undelete_volume/domain",
        "core",
        "a user brings back the data of another domain",
        lambda surgery: surgery.rule("undelete_volume", _in_any_domain),
        (f"{_TESTS}test_only_its_own_domain_undeletes_it",),
        command="undelete_volume",
    ),
    Mutant(
        "expire_deleted_data/time",
        "core",
        "a leader with a wrong clock ends the week early",
        around(f"{_RULES}:is_due", lambda original, *arguments: True),
        (f"{_TESTS}test_it_expires_after_a_week_and_not_earlier",),
        command="expire_deleted_data",
    ),
    Mutant(
        "purge_deleted_data/cell",
        "core",
        "a full disk purges the copy of another cell",
        lambda surgery: surgery.rule("purge_deleted_data", _from_the_holder),
        (f"{_TESTS}test_a_full_disk_purges_only_its_own_copy",),
        command="purge_deleted_data",
    ),
    Mutant(
        "drop_deleted_copy/cell",
        "core",
        "a cell's files remain forever because of another cell's report",
        lambda surgery: surgery.rule("drop_deleted_copy", _from_the_holder),
        (f"{_TESTS}test_it_expires_after_a_week_and_not_earlier",),
        command="drop_deleted_copy",
    ),
)
