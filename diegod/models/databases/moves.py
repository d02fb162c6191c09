"""The unfinished moves of bindings from one database to another. Pure."""

from collections.abc import Collection

from diegod.models.databases.names import short_command
from diegod.v1.database_pb2 import Database


def unfinished_moves(records: Collection[Database]) -> dict[str, str]:
    """Return the target of each source, for one domain. A move to a deleted database is void."""
    names = {each.name for each in records}
    return {each.name: each.moving_to for each in records if each.moving_to in names}


def move_command(domain: str, source: str, target: str) -> str:
    return short_command(Database(name=target, domain=domain), "db bind", "--from", source)


def unfinished_move_text(domain: str, source: str, target: str) -> str:
    return (
        f"the bindings of database {source} are moving to {target}. To finish that move, run "
        f"`{move_command(domain, source, target)}`. To reverse it, run "
        f"`{move_command(domain, target, source)}`"
    )
