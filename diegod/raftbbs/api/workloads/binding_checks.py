"""Rejects a version of an LRP that could not start, or that would return to an old database.

These checks precede the command, so they change no replicated decision.
"""

from collections.abc import Iterator

from diegod.models.databases.moves import unfinished_move_text, unfinished_moves
from diegod.models.databases.names import short_command
from diegod.models.errors import DomainError, Reason
from diegod.models.network.route_options import keep_protection
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.api.resources.secret_references import unresolved, unusable_auth_secrets
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.raftbbs.store.state import StateView
from diegod.specs.apps.bindings import switched_databases
from diegod.specs.databases.credentials import binding_of
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import LrpVersion


def moves_in(state: StateView, domain: str) -> dict[str, str]:
    return unfinished_moves([*state.scan(Database, database_key(domain, ""))])


def check_new_bindings(state: StateView, present: LrpDefinition, new: LrpDefinition) -> None:
    """Reject a new reference to a binding whose database is the source of a move."""
    added = {each.name for each in new.secrets} - {each.name for each in present.secrets}
    for source in sorted({binding_of(each).database for each in added} - {""}):
        if target := moves_in(state, new.domain).get(source):
            why = unfinished_move_text(new.domain, source, target)
            raise DomainError(Reason.RESOURCE_CONFLICT, f"{name_of(new)} is not stored: {why}")


def check_rollback(state: StateView, present: LrpDefinition, target: LrpVersion) -> None:
    """`target` has its definition."""
    for why in _rollback_problems(state, present, target):
        what = f"{name_of(present)} cannot be rolled back to version {target.version}"
        raise DomainError(Reason.RESOURCE_CONFLICT, f"{what}: {why}")


def _rollback_problems(
    state: StateView, present: LrpDefinition, target: LrpVersion
) -> Iterator[str]:
    earlier, name = target.definition, present.app or name_of(present)
    fix = "To retain the present bindings, " + (
        f"run `diegod app rollback {name}`"
        if present.app
        else "deploy the earlier definition again, with compose up, apply or lrp run"
    )
    for variable, (old, new) in switched_databases(earlier.secrets, present.secrets, name).items():
        record = Database(name=old, domain=present.domain)
        back = short_command(record, "db bind", name, "--as", variable, "--replace")
        why = f"its {variable} comes from database {old}, not from {new}"
        is_moving = moves_in(state, present.domain).get(old) == new
        move = unfinished_move_text(present.domain, old, new)
        yield f"{why}, and {move}" if is_moving else f"{why}. {fix}. To switch back: {back}"
    for each in (binding_of(x.name) for x in earlier.secrets):
        if each.database and state.secret(present.domain, each.secret) is None:
            yield f"its binding to database {each.database} was removed. {fix}"
    yield from (each.message for each in unresolved(state, earlier, target.definition_revision))
    keep_protection(earlier.routes, present.routes, [each.container_port for each in earlier.ports])
    yield from (each.message for each in unusable_auth_secrets(state, earlier))
