"""Measures PostgreSQL's connections, transactions and waits for locks.

As a program, it prints them in JSON with the text of the queries, which no report may have.
"""

import json
import sys
from typing import Any

from diegod.database_tools import system
from diegod.database_tools.sql import query

_QUERY_CHARACTERS_MAX = 500
#: A migration that waits also blocks all later queries, so only the longest waits are listed.
#: Apps wait for advisory locks on purpose, for example to elect a leader.
_ACTIVITY = """
with sessions as (
    select pid, coalesce(usename, backend_type) as role, application_name as application, state,
        greatest(0, floor(extract(epoch from now() - xact_start)))::int as transaction_s,
        backend_type = 'client backend' as is_client, xact_start, query
    from pg_stat_activity where pid <> pg_backend_pid() and leader_pid is null
), pending as (
    select pid, locktype, waitstart from pg_locks where waitstart < now() - interval '1 s'
), waits as (
    select pid, floor(extract(epoch from now() - waitstart))::int as waiting_s,
        array(select distinct unnest(pg_blocking_pids(pid)) order by 1 limit 3) as blocked_by,
        locktype = 'advisory' as is_advisory
    from pending order by is_advisory, waitstart limit 5
), longest as (
    select pid from sessions where is_client and transaction_s > 0 order by xact_start limit 1
), listed as (
    select pid, role, application, state, transaction_s, waiting_s, blocked_by, is_advisory
        {columns}
    from sessions left join waits using (pid)
    where pid in (table longest union select unnest(pid || blocked_by) from waits)
    order by xact_start
), busiest as (
    select role, count(*) from sessions where is_client group by 1 order by 2 desc limit 1
)
select json_strip_nulls(json_build_object(
    'connections', (select count(*) from sessions where is_client),
    'connections_max', current_setting('max_connections')::int
        - current_setting('superuser_reserved_connections')::int
        - current_setting('reserved_connections')::int,
    'busiest_role', (select role from busiest),
    'busiest_role_connections', (select count from busiest),
    'sessions', (select json_agg(listed) from listed),
    'lock_waiters', (select count(*) from pending where locktype <> 'advisory'),
    'transaction_id_age', (select max(age(datfrozenxid)) from pg_database where datconnlimit > -2),
    'multixact_age', (select max(mxid_age(datminmxid)) from pg_database where datconnlimit > -2)
))
"""


def measure(columns: str = "") -> dict[str, Any]:
    """Return an `ActivityReport`. Raises DatabaseToolError."""
    activity: dict[str, Any] = json.loads(query(_ACTIVITY.format(columns=columns), timeout_s=10))
    return activity


def main() -> None:
    json.dump(measure(f", left(query, {_QUERY_CHARACTERS_MAX}) as query"), sys.stdout)


if __name__ == "__main__":
    system.run_main(main)
