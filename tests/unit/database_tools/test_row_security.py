"""Which dumps need a choice about row-level security, and which roles their policies get."""

from contextlib import nullcontext

import pytest

from diegod.database_tools.dump_rules import DumpAdapter
from diegod.database_tools.row_security import RowSecurity
from diegod.database_tools.system import DatabaseToolError

OWN = "ALTER TABLE s.t OWNER TO owner;"
FOREIGN = "ALTER TABLE s.t OWNER TO migrator;"
POLICY = "CREATE POLICY p ON s.t {} USING (true);"


def adapted(script, choice):
    row_security = RowSecurity(choice, ["owner", "read_report"])
    parts = DumpAdapter("staging", row_security=row_security).adapt(iter([script.encode()]))
    return b"".join(parts).decode(), row_security


@pytest.mark.parametrize(
    ("script", "choice", "problem"),
    [
        (FOREIGN, "", "s.t"),
        ("SELECT 1;", "", "s.t"),
        (OWN + "GRANT SELECT(a) ON TABLE s.t TO web;", "", "s.t"),
        (OWN + POLICY.format("TO read_missing"), "", ""),
        (OWN + POLICY.format("AS RESTRICTIVE TO read_report"), "", ""),
        (OWN + POLICY.format("AS RESTRICTIVE TO read_missing"), "", "read_missing"),
        (FOREIGN + POLICY.format("TO PUBLIC"), "enforce", ""),
        (FOREIGN + POLICY.format("FOR SELECT TO owner"), "enforce", "roles: owner"),
        (FOREIGN + POLICY.format("TO web"), "enforce:web,wbe", "wbe"),
        (FOREIGN + POLICY.format("TO web"), "enforce:public", ""),
        (FOREIGN + POLICY.format("TO web"), "bypass", ""),
    ],
)
def test_only_an_own_export_needs_no_choice(script, choice, problem):
    with pytest.raises(DatabaseToolError, match=problem) if problem else nullcontext():
        adapted(script, choice)[1].require_choice(["s.t"], [])


@pytest.mark.parametrize(
    ("roles", "choice", "expected"),
    [
        ('admin, "W""eb"', 'enforce:W"eb', '"owner"'),
        ("WEB, read_report", "enforce:web", '"owner", "read_report"'),
        ("owner, read_missing", "", '"owner"'),
        ("owner", "enforce:web", ""),
        ("web", "bypass", ""),
    ],
)
def test_a_policy_gets_the_roles_of_this_server(roles, choice, expected):
    script = adapted(POLICY.format(f"TO {roles}"), choice)[0]
    assert POLICY.format(f"TO {expected}") in script if expected else not script.strip()
