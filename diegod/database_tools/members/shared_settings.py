"""Stores the settings that Patroni accepts only from its store, including an operator's.

Each member stores its own before it starts, so a rollback restores the earlier ones.
"""

import json
from pathlib import Path

from diegod.database_tools import system
from diegod.database_tools.configuration import listed_settings
from diegod.database_tools.layout import PGDATA
from diegod.database_tools.members import etcd

#: All members need the same values. Patroni overrides `ALTER SYSTEM` for them.
NAMES = (
    *("max_connections", "max_locks_per_transaction", "max_prepared_transactions"),
    *("max_worker_processes", "track_commit_timestamp", "wal_level"),
)
#: In Patroni's configuration: those that come from `db update --set`.
MARK = "diegod_settings"
#: An entry of `ignore_slots`. Patroni drops all other replication slots.
LOGICAL_SLOTS = {"type": "logical"}
_KEY = "/service/db/config"


def listed() -> dict[str, str]:
    return {name: value for name, value in listed_settings().items() if name in NAMES}


def publish(store: int) -> None:
    """Update the configuration through a member's etcd, unless Patroni's local copy is current."""
    copy = Path(PGDATA, "patroni.dynamic.json")
    if not copy.exists():
        return
    config = json.loads(copy.read_text("utf-8"))
    if config.get(MARK, {}) == listed() and LOGICAL_SLOTS in config.get("ignore_slots", ()):
        return
    while True:
        try:
            _update(store)
            return
        except system.DatabaseToolError as error:  # an exit could cost etcd its majority
            system.log(f"cannot store the settings yet: {error}")
            system.sleep(2)


def _update(store: int) -> None:
    if config := json.loads(etcd.read(_KEY, store) or "{}"):
        parameters = config["postgresql"]["parameters"]
        for name in config.get(MARK, ()):
            parameters.pop(name, None)
        parameters.update(listed())
        if LOGICAL_SLOTS not in (ignored := config.setdefault("ignore_slots", [])):
            ignored.append(LOGICAL_SLOTS)
        etcd.write(_KEY, json.dumps(config | {MARK: listed()}), store)
