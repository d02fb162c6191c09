"""Mutants of the rules that keep a database's record and its parts consistent."""

from tests.mutants.mutant import BBS, Mutant
from tests.mutants.surgery import around, nothing, rewrite, says

_STORY = ("tests/sim/test_databases.py::test_records_agree_with_their_parts_under_faults",)

DATABASES: tuple[Mutant, ...] = (
    Mutant(
        "database-admits-any-server",
        "core",
        "a user replaces or scales a database's server, or installs older tools",
        around("models.databases.admission:server_problem", says("")),
        _STORY,
        BBS,
    ),
    Mutant(
        "database-removed-while-bound",
        "core",
        "a user removes the server of a database that an app uses",
        around("models.databases.admission:removal_problem", says("")),
        _STORY,
        BBS,
    ),
    Mutant(
        "database-ignores-its-server",
        "core",
        "a database's record lacks the memory and the tools' version of its server",
        around("raftbbs.core.databases.following:_follow_server", nothing),
        _STORY,
        BBS,
    ),
    Mutant(
        "database-ignores-its-settings",
        "core",
        "a database's record lacks the settings of its server",
        around("models.databases.records:set_configuration", nothing),
        _STORY,
        BBS,
    ),
    Mutant(
        "database-outlives-its-secret",
        "core",
        "a deleted database retains its record",
        rewrite("raftbbs.core.databases.effects:with_databases", "=(record,)", "=()"),
        _STORY,
        BBS,
    ),
)
