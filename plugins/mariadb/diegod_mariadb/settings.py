"""Selects the server's options, and decides which ones an operator can change. Pure."""

from collections.abc import Mapping
from fnmatch import fnmatchcase

#: The memory of an idle server without its buffer pool, of the supervisor, and of one client.
OVERHEAD_MB = 128
_ACCEPTED = """
    character_set_server collation_server sql_mode default_time_zone transaction_isolation
    explicit_defaults_for_timestamp event_scheduler group_concat_max_len max_allowed_packet
    max_connections max_user_connections max_prepared_stmt_count max_statement_time
    max_recursive_iterations max_sp_recursion_depth max_heap_table_size tmp_table_size
    wait_timeout interactive_timeout idle_transaction_timeout lock_wait_timeout net_*_timeout
    join_buffer_size sort_buffer_size table_*_cache thread_cache_size thread_stack optimizer_*
    slow_query_log long_query_time log_queries_not_using_indexes log_warnings performance_schema
    innodb_buffer_pool_size innodb_log_file_size innodb_log_buffer_size innodb_io_capacity*
    innodb_lock_wait_timeout innodb_print_all_deadlocks innodb_snapshot_isolation
    innodb_strict_mode innodb_ft_*_token_size innodb_ft_enable_stopword innodb_stats_*
    lower_case_table_names
    """
_FIXED = {
    "skip_name_resolve": "ON",
    "local_infile": "OFF",
    # Only InnoDB survives a crash. Without NO_ENGINE_SUBSTITUTION, it replaces other engines.
    "enforce_storage_engine": "InnoDB",
    "innodb_flush_log_at_trx_commit": "1",
    # A backup copies the files of the paused server, so no write may be pending in the kernel.
    "innodb_use_native_aio": "OFF",
    "innodb_data_file_buffering": "ON",
    "innodb_log_file_buffering": "ON",
}
_DEFAULTS = {
    "sql_mode": "STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER",
    "innodb_snapshot_isolation": "OFF",  # apps for MySQL do not expect its error 1020
    "event_scheduler": "ON",
    "max_allowed_packet": "64M",
    "net_write_timeout": "28800",  # mariadb-dump cannot raise it, and its reader can stall
    "innodb_log_file_size": "48M",
    "innodb_log_buffer_size": "4M",
    "key_buffer_size": "64K",
    "aria_pagecache_buffer_size": "8M",
    "aria_sort_buffer_size": "8M",
    "log_output": "TABLE",  # `db shell` can read mysql.slow_log
    "performance_schema": "ON",
    "performance_schema_instrument": "wait/lock/metadata/sql/mdl=ON",
}
#: Only the performance schema shows who holds a metadata lock. Its other tables need much memory.
_UNUSED_TABLES = """
    accounts_size hosts_size users_size digests_size session_connect_attrs_size
    events_stages_history_size events_stages_history_long_size
    events_statements_history_size events_statements_history_long_size
    events_transactions_history_size events_transactions_history_long_size
    events_waits_history_size events_waits_history_long_size
    max_cond_classes max_file_classes max_memory_classes max_mutex_classes max_rwlock_classes
    max_socket_classes max_stage_classes max_statement_classes
    max_cond_instances max_file_instances max_mutex_instances max_rwlock_instances
    max_socket_instances max_program_instances max_prepared_statements_instances
    max_table_handles max_table_instances max_table_lock_stat max_index_stat
    max_digest_length max_sql_text_length
    """
_ONLY_METADATA_LOCKS = {f"performance_schema_{each}": "0" for each in _UNUSED_TABLES.split()}
_ONLY_METADATA_LOCKS["performance_schema_max_statement_stack"] = "1"


def setting_objection(name: str, value: str) -> str:
    if "-" in name:
        return f"write it as {name.replace('-', '_')}"
    if name == "lower_case_table_names" and value not in ("0", "1"):
        return "use 0 or 1"
    if any(fnmatchcase(name, each) for each in _ACCEPTED.split()):
        return ""
    return (
        "it is unknown, or it could void durability or access control. These are accepted: "
        + ", ".join(_ACCEPTED.split())
    )


def server_options(memory_mb: int, settings: Mapping[str, str]) -> list[str]:
    sized = {
        "innodb_buffer_pool_size": f"{max(16, (memory_mb - OVERHEAD_MB) // 2 // 8 * 8)}M",
        "max_connections": str(min(max(memory_mb // 4, 60), 1000)),
        "tmp_table_size": f"{min(max(memory_mb // 128, 2), 64)}M",
        "table_open_cache": str(min(2 * memory_mb, 4000)),
    }
    sized |= {} if "performance_schema" in settings else _ONLY_METADATA_LOCKS
    return [f"--{name}={x}" for name, x in {**_DEFAULTS, **sized, **settings, **_FIXED}.items()]
