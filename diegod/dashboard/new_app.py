"""Checks the form of the page "New app", and builds its command. Pure.

The dashboard never runs it: a connection would outlast the sign-in that made it.
"""

from collections.abc import Mapping
from typing import Any

from diegod.dashboard.commands import command_line
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.git.remotes import DEFAULT_BRANCH, connection_problems
from diegod.models.validation import field_rules, name_rules
from diegod.v1.git_pb2 import GitRemote, GitSource

_FIELDS = ("name", "domain", "url", "branch", "database")


def connect_command(form: Mapping[str, Any], context: str | None) -> Mapping[str, Any]:
    """Return the command, or the problem of each field."""
    name, domain, url, branch, database = (
        str(form.get(each, "")).strip().encode(errors="replace").decode() for each in _FIELDS
    )
    found = (
        *name_rules.app_name("name", name),
        *field_rules.required("domain", domain),
        *field_rules.domain("domain", domain),
        *connection_problems(GitRemote(url=url), GitSource(branch=branch)),
    )
    problems = {each.path: each.message for each in found}
    if database and not is_valid_name(database):
        problems["database"] = NAME_RULE
    if problems:
        return {"problems": problems}
    if form.get("is_connected"):  # without the flag, the app would retain its branch
        branch = branch or DEFAULT_BRANCH
    flags = {"-d": domain, "--branch": branch, "--db": database}
    words = (word for flag, value in flags.items() if value for word in (flag, value))
    return {"command": command_line(("app", "connect", name, url, *words), context)}
