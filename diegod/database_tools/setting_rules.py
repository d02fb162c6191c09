"""Decides which settings an operator can give a server. Pure."""

import re
from fnmatch import fnmatchcase

#: diegod switches the WAL itself, so this setting of PostgreSQL never reaches the server.
ARCHIVE_INTERVAL = "archive_timeout"
ARCHIVE_INTERVAL_S_MIN, _ARCHIVE_INTERVAL_S_MAX = 30, 3600
_UNITS_S = {"": 1, "s": 1, "min": 60, "h": 3600}
#: Patterns of names, by the reason for their rejection.
_POSTGRES_REJECTED = {
    "it could lose or damage committed data": """
        fsync full_page_writes synchronous_commit wal_sync_method data_sync_retry
        zero_damaged_pages ignore_* allow_* session_replication_role debug_* restart_after_crash
        """,
    "the archive and its restores depend on it": """
        archive_* restore_command recovery_* max_prepared_transactions data_directory config_file
        include include_* external_pid_file
        """,
    "replication and failover depend on it": """
        synchronous_standby_names primary_* hot_standby wal_log_hints wal_keep_size cluster_name
        max_wal_senders max_replication_slots max_slot_wal_keep_size wal_sender_timeout
        wal_receiver_* wal_retrieve_retry_interval
        """,
    "it controls who can connect, and with which permissions": """
        listen_addresses port unix_socket_* hba_file ident_file ssl ssl_* password_encryption
        scram_iterations role session_authorization *reserved_connections lo_compat_privileges
        dynamic_library_path local_preload_libraries session_preload_libraries
        pg_stat_statements.track_utility
        """,
    "diegod's logs and checks depend on it": """
        logging_collector log_destination lc_messages track_activities track_counts
        """,
}
#: Patroni replaces a lower value with its default, and only logs that.
_PATRONI_MINIMUMS = {
    "max_connections": 25,
    "max_locks_per_transaction": 32,
    "max_worker_processes": 2,
}
_PATRONI_BOOLEANS = ("on", "off", "true", "false", "yes", "no", "1", "0")
_VALKEY_ACCEPTED = """
    maxmemory maxmemory-* lfu-* active-expire-effort lazyfree-* activedefrag active-defrag-*
    notify-keyspace-events databases maxclients timeout tcp-keepalive client-*-limit
    proto-max-bulk-len busy-reply-threshold lua-time-limit hz io-threads loglevel slowlog-*
    latency-* *-max-listpack-* set-max-intset-entries list-compress-depth stream-node-*
    auto-aof-rewrite-*
    """


def postgres_objection(name: str, value: str) -> str:
    """Return why PostgreSQL cannot have this setting, or ""."""
    if name == ARCHIVE_INTERVAL:
        return "" if archive_interval_s(value) else "use a time from 30s to 1h, such as 5min"
    name = name.replace("-", "_")  # as PostgreSQL does for its arguments
    if name == "wal_level" and value.lower() not in ("replica", "logical"):
        return "the archive needs replica or logical"
    return next((why for why, names in _POSTGRES_REJECTED.items() if _matches(name, names)), "")


def patroni_objection(name: str, value: str) -> str:
    """Return why Patroni would ignore a setting that a single server can have, or ""."""
    if minimum := _PATRONI_MINIMUMS.get(name):
        is_valid = re.fullmatch(r"[1-9][0-9]{0,9}", value) and int(value) >= minimum
        return "" if is_valid else f"use a whole number of at least {minimum}"
    if name == "track_commit_timestamp" and value.lower() not in _PATRONI_BOOLEANS:
        return "use on or off"
    return ""


def archive_interval_s(value: str) -> int | None:
    """Return the seconds of a valid `ARCHIVE_INTERVAL`."""
    found = re.fullmatch(r"([0-9]{1,4}) ?(s|min|h|)", value.strip())
    seconds = int(found[1]) * _UNITS_S[found[2]] if found else 0
    return seconds if ARCHIVE_INTERVAL_S_MIN <= seconds <= _ARCHIVE_INTERVAL_S_MAX else None


def valkey_objection(name: str, value: str) -> str:
    """Return why Valkey cannot have this setting, or ""."""
    if _matches(name, _VALKEY_ACCEPTED):
        return ""
    return (
        "it is unknown, or it could void durability or access control. These are accepted: "
        + ", ".join(_VALKEY_ACCEPTED.split())
    )


def _matches(name: str, patterns: str) -> bool:
    return any(fnmatchcase(name, each) for each in patterns.split())
