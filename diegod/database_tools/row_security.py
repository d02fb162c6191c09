"""Decides what an import does with a dump's row-level security. Pure.

PostgreSQL exempts a table's owner from its policies, unless the table has FORCE ROW LEVEL SECURITY.
Here, each writable binding acts as the owner of all tables. A dump does not show which role the app
had in the source, so only the user can decide which policies apply to it.
"""

import re
from collections.abc import Collection, Iterable, Iterator

from diegod.database_tools.dump_parser import NAME, statement_pattern
from diegod.database_tools.layout import OWNER_ROLE
from diegod.database_tools.sql import identifier
from diegod.database_tools.system import DatabaseToolError

#: The values of `db import --row-security`.
CHOICE = re.compile(r"bypass|enforce(:[^,\0]+(,[^,\0]+)*)?")
#: A subquery for the `name` of each table whose policies do not apply to the owner.
UNENFORCED_TABLES = f"""(
    select format('%I.%I', nspname, relname) as name
    from pg_class join pg_namespace n on n.oid = relnamespace
    where relrowsecurity and not relforcerowsecurity
        and pg_has_role('{OWNER_ROLE}', relowner, 'usage')
    order by 1
) unenforced"""

_TABLE = rf"(?P<table>{NAME}(?:\.{NAME})?)"
_OWNED = statement_pattern(rf"ALTER TABLE {_TABLE} OWNER TO {OWNER_ROLE};")
_GRANT = statement_pattern(rf"GRANT .*?\sON TABLE\s{_TABLE}")
_POLICY = statement_pattern(
    rf"CREATE POLICY {NAME} ON {_TABLE}(?: AS (?:PERMISSIVE|(?P<restrictive>RESTRICTIVE)))?"
    rf"(?: FOR \w+)? TO (?P<roles>{NAME}(?:\s*,\s*{NAME})*)"
)
_POLICY_CHANGE = statement_pattern("(CREATE|ALTER) POLICY ")
_ANY_APP = {"public", "current_user", "current_role"}
_NAMES_SHOWN = 8
_CHOICES = (
    "To apply the policies to all bindings, add: --row-security enforce",
    "If a policy is for certain roles, also name the app's roles in the source, or public for "
    "none of them: --row-security enforce:ROLE,ROLE",
    "If the app has owned the tables and may see all rows, add: --row-security bypass. That also "
    "skips the policies that this server rejects",
)


class RowSecurity:
    """Follows one dump. `choice` matches `CHOICE` or is empty. `roles` exist in the server."""

    def __init__(self, choice: str = "", roles: Collection[str] = ()) -> None:
        self.mode, _, app_roles = choice.partition(":")
        self._app_roles = {*filter(None, app_roles.split(","))}
        self._existing = {*roles} - ({OWNER_ROLE} if app_roles else set())
        #: The source was a server like this one: only the owner had access, so nothing changes.
        self._own_tables: set[bytes] = set()
        self._roles_by_table: dict[bytes, set[str]] = {}
        self._unrestricted_roles: set[str] = set()

    def observe(self, statement: bytes) -> None:
        if found := _OWNED.match(statement):
            self._own_tables.add(found["table"])
        elif found := _GRANT.match(statement):
            self._own_tables.discard(found["table"])

    def adapted(self, statement: bytes) -> bytes:
        """Give a policy the roles of this server. Return nothing if it has none of them."""
        if not (found := _POLICY.match(statement)):
            return statement
        named = {*map(_role_name, re.findall(NAME.encode(), found["roles"]))}
        if named & _ANY_APP:
            return statement
        self._roles_by_table.setdefault(found["table"], set()).update(named)
        if found["restrictive"]:
            self._unrestricted_roles |= named - self._existing
        roles = (named & self._existing) | ({OWNER_ROLE} if named & self._app_roles else set())
        listed = ", ".join(map(identifier, sorted(roles))).encode()
        return listed and statement[: found.start("roles")] + listed + statement[found.end() :]

    def require_choice(self, unenforced: Iterable[str], skipped: Iterable[str]) -> None:
        """Raise DatabaseToolError if the app could now see other rows than in the source.

        `unenforced` has the `UNENFORCED_TABLES`, and `skipped` the statements that were rejected.
        """
        if self.mode != "bypass" and (problems := [*self._problems(unenforced, skipped)]):
            raise DatabaseToolError("\n".join((*problems, *_CHOICES)))

    def _problems(self, unenforced: Iterable[str], skipped: Iterable[str]) -> Iterator[str]:
        if not self.mode and (
            tables := [x for x in unenforced if x.encode() not in self._own_tables]
        ):
            yield (
                "each binding acts as the tables' owner, so it would bypass the row-level security "
                f"of: {_listed(tables)}"
            )
        by_table = self._roles_by_table
        if self._app_roles:
            named = set[str]().union(*by_table.values())
            if named and (unknown := self._app_roles - named - _ANY_APP):
                yield f"no policy is for {_listed(unknown)}. The policies name: {_listed(named)}"
        else:
            foreign = (roles for x, roles in by_table.items() if x not in self._own_tables)
            if roles := self._unrestricted_roles.union(*foreign):
                yield f"row-level security has policies for the source's roles: {_listed(roles)}"
        if policies := [each for each in skipped if _POLICY_CHANGE.match(each.encode())]:
            yield f"this server rejects policies of row-level security: {_listed(policies)}"


def _role_name(text: bytes) -> str:
    name = text[1:-1].replace(b'""', b'"') if text.startswith(b'"') else text.lower()
    return name.decode(errors="replace")


def _listed(names: Collection[str]) -> str:
    more = len(names) - _NAMES_SHOWN
    return ", ".join(sorted(names)[:_NAMES_SHOWN]) + f", and {more} more" * (more > 0)
