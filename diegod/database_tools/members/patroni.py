"""Configures Patroni, and calls its API."""

import json
import shutil
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

from diegod.database_tools import postgres, postgres_overrides, system
from diegod.database_tools.configuration import listed_settings
from diegod.database_tools.layout import (
    CONVERTING_FILE,
    MEMBER_OVERHEAD_MB,
    PATRONI_CONFIG,
    PGDATA,
    RUNTIME,
    VOLUME,
)
from diegod.database_tools.members import etcd, peers, shared_settings
from diegod.database_tools.members.rules import has_candidate, member_name
from diegod.database_tools.postgres_settings import (
    ACCESS_FILES,
    APP_ACCESS,
    CONFIG_FILE,
    OWN_ACCESS,
    write_configuration,
)

COMMAND = ("patroni", PATRONI_CONFIG)
#: Only this role can receive WAL. In strict mode, any receiver could acknowledge a commit.
ROLE = "diegod_replication"
#: In Patroni's configuration: commits do not wait for the first copy of a converted database.
CONVERTING = "diegod_converting"
#: In Patroni's configuration: the slow standby for which only one is synchronous.
_EXCLUDED = "diegod_excluded"
_LOCK_KEY = "/service/db/leader"
_PORT = 8008
_ACCESS = f"""\
local replication {ROLE} scram-sha-256
hostssl replication,postgres {ROLE} all scram-sha-256
{OWN_ACCESS}"""
_REWIND_FUNCTIONS = (
    "pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text), "
    "pg_read_binary_file(text, bigint, bigint, boolean)"
)
_COPYING = "python3 -SP -m diegod.database_tools.members.copying"


def call(path: str, change: object = None) -> Any:
    return peers.request(peers.own_index(), _PORT, "PATCH" if change else "GET", path, change)


def configuration() -> dict[str, Any]:
    """Return Patroni's copy of the shared configuration, which it updates in each cycle."""
    found: dict[str, Any] = json.loads(Path(PGDATA, "patroni.dynamic.json").read_bytes())
    return found


def exclude(standby: str) -> None:
    """Make Patroni choose one synchronous standby, or both again if `standby` is "".

    Of two synchronous standbys, Patroni retains the one with more WAL.
    """
    if configuration().get(_EXCLUDED, "") != standby:
        call("/config", {"synchronous_node_count": 1 if standby else 2, _EXCLUDED: standby or None})


def can_promote() -> bool:
    with suppress(system.DatabaseToolError):
        return has_candidate(call("/cluster"))
    return False


def release_lock(store: int) -> None:
    """Do what a killed Patroni cannot, so that the standbys need not wait for the lock's expiry."""
    etcd.delete_if(_LOCK_KEY, member_name(peers.own_index()), store)


def password() -> str:
    return sha256(Path(peers.CERTIFICATE).read_bytes()).hexdigest()


def role_script() -> str:
    return rf"""
        select 'create role {ROLE}'
            where not exists (select from pg_roles where rolname = '{ROLE}') \gexec
        alter role {ROLE} login replication password '{password()}';
        grant execute on function {_REWIND_FUNCTIONS} to {ROLE};
    """


def write_access(*, admits_apps: bool) -> None:
    system.write_file(ACCESS_FILES["hba_file"], _ACCESS + APP_ACCESS * admits_apps)


def configure(first_store: int) -> None:
    """Configure Patroni. It exits at startup unless the etcd of member `first_store` responds."""
    _configure_postgres()
    shared_settings.publish(first_store)
    own, pem = peers.own_index(), peers.CERTIFICATE
    order = dict.fromkeys((first_store, own, *peers.other_indexes()))
    stores = [f"{peers.nearest_host(each)}:{etcd.PORT}" for each in order]
    account = {"username": ROLE, "password": password(), "sslmode": "require"}
    rewind = Path(RUNTIME, "pg_rewind")
    rewind.write_text(f'#!/bin/sh\nexec {_COPYING} rewind "$@"\n', "utf-8")
    rewind.chmod(0o700)
    config: dict[str, Any] = {
        "scope": "db",
        "name": member_name(own),
        "log": {"level": "WARNING", "traceback_level": "DEBUG", "format": "patroni: %(message)s"},
        "watchdog": {"mode": "off"},
        "restapi": {
            "listen": f"0.0.0.0:{_PORT}",
            "connect_address": f"{peers.host(own)}:{_PORT}",
            "verify_client": "required",
            **dict.fromkeys(("certfile", "keyfile", "cafile"), pem),
        },
        "ctl": dict.fromkeys(("certfile", "keyfile", "cacert"), pem),
        "etcd3": {
            "hosts": stores,
            "use_proxies": True,  # it then tries the hosts in this order
            "protocol": "https",
            **dict.fromkeys(("cert", "key", "cacert"), pem),
        },
        "postgresql": {
            "listen": "*:5432",
            "connect_address": f"{peers.host(own)}:5432",
            "data_dir": PGDATA,
            "custom_conf": CONFIG_FILE,
            "pgpass": f"{RUNTIME}/pgpass",
            "use_unix_socket": True,
            "use_unix_socket_repl": True,
            "parameters": {**listed_settings(), **ACCESS_FILES, "unix_socket_directories": RUNTIME},
            "authentication": {
                "superuser": {"username": "postgres"},
                **dict.fromkeys(("replication", "rewind"), account),
            },
            "use_pg_rewind": True,
            "bin_name": {"pg_rewind": str(rewind)},
            "remove_data_directory_on_rewind_failure": True,
            "create_replica_methods": ["copy"],
            "copy": {"command": f"{_COPYING} copy"},
        },
    }
    # Without this section, Patroni never creates an empty database.
    if own == 0 and Path(PGDATA, "global/pg_control").exists():
        config["bootstrap"] = {"dcs": _first_configuration()}
    system.write_file(PATRONI_CONFIG, json.dumps(config))


def _configure_postgres() -> None:
    settings = postgres.settings(system.memory_limit_mb() - MEMBER_OVERHEAD_MB)
    del settings["restore_command"]
    # Before a rewind, Patroni would archive discarded WAL, and wait for a failing repository.
    settings["archive_command"] = f"test -e postmaster.pid || exit 1; {settings['archive_command']}"
    settings |= dict.fromkeys(("wal_sender_timeout", "wal_receiver_timeout"), "10s")
    settings["wal_retrieve_retry_interval"] = "500ms"
    settings["max_slot_wal_keep_size"] = f"{_retained_wal_mb()}MB"  # for a superuser's slots
    # Patroni would retry forever. After an exit, the update is rolled back.
    postgres_overrides.require_startable(settings)
    postgres_overrides.replace_altered()
    write_configuration(settings)
    write_access(admits_apps=False)


def _retained_wal_mb() -> int:
    return min(4096, max(256, (shutil.disk_usage(VOLUME).total >> 20) // 16))


def _first_configuration() -> dict[str, Any]:
    """Return the configuration for an empty store. `patronictl edit-config` changes it later."""
    show = ("postgres", "-D", PGDATA, f"--config-file={CONFIG_FILE}", "-C")
    parameters = {name: system.run(*show, name).strip() for name in shared_settings.NAMES}
    is_converting = Path(CONVERTING_FILE).exists()
    return {
        "ttl": 20,  # Patroni's minimum
        "loop_wait": 2,
        "retry_timeout": 6,
        "primary_start_timeout": 0,
        "primary_stop_timeout": 60,
        "maximum_lag_on_failover": 1 << 50,  # a synchronous standby has every commit
        "failsafe_mode": True,
        "synchronous_mode": True,
        # An asynchronous standby can be ahead of the promoted one, and writes would then wait for
        # its rewind. Patroni lowers the count to 1 while a standby is down.
        "synchronous_node_count": 2,
        "synchronous_mode_strict": not is_converting,
        CONVERTING: is_converting,
        shared_settings.MARK: shared_settings.listed(),
        "ignore_slots": [shared_settings.LOGICAL_SLOTS],
        "postgresql": {
            "use_slots": False,
            "parameters": parameters | {"wal_keep_size": f"{_retained_wal_mb()}MB"},
        },
    }
