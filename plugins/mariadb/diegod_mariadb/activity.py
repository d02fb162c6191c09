"""Measures the server's connections, transactions and waits for locks, without any query's text."""

from collections import Counter
from typing import Any

from diegod_mariadb.sql import query

#: A migration that waits also blocks all later queries, so only the longest waits are listed.
_WAITS_MAX, _BLOCKERS_MAX = 5, 3
#: InnoDB reports its times in the system's time zone.
_SESSIONS = """
set time_zone = 'SYSTEM';
select id, user, command = 'Sleep', trx_id is not null,
    greatest(0, ifnull(timestampdiff(second, trx_started, now()), 0)),
    if(state like 'Waiting for %lock', time,
        ifnull(timestampdiff(second, trx_wait_started, now()), 0))
from information_schema.processlist
left join information_schema.innodb_trx on trx_mysql_thread_id = id
where id <> connection_id() and command <> 'Daemon' order by 5 desc;
"""
#: All transactions that have not written have the id 0.
_ROW_LOCKS = """
select waiter.trx_mysql_thread_id, holder.trx_mysql_thread_id
from information_schema.innodb_lock_waits
join information_schema.innodb_trx waiter
    on waiter.trx_id = requesting_trx_id and waiter.trx_requested_lock_id = requested_lock_id
join information_schema.innodb_trx holder on holder.trx_id = blocking_trx_id
where holder.trx_lock_structs > 0 order by holder.trx_started limit 1000;
"""
#: MariaDB does not name the blocker of a metadata lock. It is the holder of the strongest lock.
#: LOCK TABLES READ appears as an ordinary read, but has no transaction.
_METADATA_LOCKS = """
select waiter, holder from (
    select waiting.processlist_id waiter, holding.processlist_id holder, rank() over (
        partition by waiting.processlist_id order by field(
            held.lock_type, 'SHARED_READ', 'SHARED_WRITE', 'SHARED_UPGRADABLE', 'SHARED_READ_ONLY',
            'SHARED_NO_WRITE', 'SHARED_NO_READ_WRITE', 'EXCLUSIVE'
        ) desc, wanted.lock_type = 'SHARED_WRITE' and holding.processlist_id not in (
            select trx_mysql_thread_id from information_schema.innodb_trx
        ) desc
    ) place
    from performance_schema.metadata_locks wanted
    join performance_schema.metadata_locks held on held.object_type = wanted.object_type
        and held.object_schema <=> wanted.object_schema and held.object_name <=> wanted.object_name
    join performance_schema.threads waiting on waiting.thread_id = wanted.owner_thread_id
    join performance_schema.threads holding on holding.thread_id = held.owner_thread_id
    where wanted.lock_status = 'PENDING' and held.lock_status = 'GRANTED'
        and held.owner_thread_id <> wanted.owner_thread_id
) holders where place = 1 limit 1000;
"""


def measure() -> dict[str, Any]:
    """Return an `ActivityReport`."""
    (limit,), *rows = query(f"select @@max_connections; {_SESSIONS}")
    sessions = [_session(*each) for each in rows]
    waiters = sorted(filter(_waiting_s, sessions), key=_waiting_s, reverse=True)
    listed = {each["pid"] for each in sessions[:1] if each["transaction_s"]}
    locks = {(*each,) for each in query(_ROW_LOCKS + _METADATA_LOCKS)} if waiters else set()
    for waiter in waiters[:_WAITS_MAX]:
        holders = [x["pid"] for x in sessions if (str(waiter["pid"]), str(x["pid"])) in locks]
        waiter["blocked_by"] = holders[:_BLOCKERS_MAX]
        listed |= {waiter["pid"], *waiter["blocked_by"]}
    activity = {
        "connections": len(sessions),
        "connections_max": int(limit),
        "sessions": [each for each in sessions if each["pid"] in listed],
        "lock_waiters": len(waiters),
    }
    for role, count in Counter(each["role"] for each in sessions).most_common(1):
        activity |= {"busiest_role": role, "busiest_role_connections": count}
    return activity


def _session(
    pid: str, role: str, is_idle: str, has_transaction: str, transaction_s: str, waiting_s: str
) -> dict[str, Any]:
    idle = "idle in transaction" if has_transaction == "1" else "idle"
    return {
        "pid": int(pid),
        "role": role,
        "state": idle if is_idle == "1" else "active",
        "transaction_s": int(transaction_s),
        "waiting_s": max(0, int(waiting_s)),
    }


def _waiting_s(session: dict[str, Any]) -> int:
    return int(session["waiting_s"])
