"""Checks that a single server's data can be replicated, and takes a backup."""

import json

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import DAY_S
from diegod.database_tools.sql import query

_UNLOGGED = """
    select string_agg(oid::regclass::text, ', ') from pg_class
        where relpersistence = 'u' and relkind = 'r' and pg_relation_size(oid) > 0
"""


def main() -> None:
    for name in json.loads(query("select json_agg(datname) from pg_database where datallowconn")):
        if tables := query(_UNLOGGED, name):
            raise system.DatabaseToolError(
                f"it would empty the unlogged tables of {name}: {tables}. "
                "For each, run ALTER TABLE … SET LOGGED, or TRUNCATE"
            )
    while _is_backing_up():
        system.sleep(5)
    pgbackrest.call("stanza-create")
    pgbackrest.call("backup", "--type=diff", timeout_s=DAY_S)


def _is_backing_up() -> bool:
    (stanza,) = json.loads(pgbackrest.call("info", "--output=json"))
    return bool(stanza["status"]["lock"]["backup"]["held"])


if __name__ == "__main__":
    system.run_main(main)
