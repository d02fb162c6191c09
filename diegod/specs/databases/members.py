"""The definition of a replicated database's members."""

from diegod.database_tools import layout
from diegod.models.databases.servers import tool_command
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.models.limits import DAY_MS, HOUR_MS
from diegod.models.network.workload_names import name_of
from diegod.v1 import definition_pb2 as d

#: This check exits when the role changes, or after 5 s. Frequent probes would use a tenth of a
#: core.
_IS_PRIMARY = f"""
role() {{ test -e {layout.PRIMARY_FILE} && now=primary || now=standby; }}
read last 2>/dev/null <{layout.RUNTIME}/probed
for _ in $(seq 25); do role; test $now = "$last" || break; sleep 0.2; done
test $now = "$last" || echo $now >{layout.RUNTIME}/probed
test $now = primary || ! echo it is a standby
"""


def make_member(lrp: d.LrpDefinition) -> None:
    """Change a single server's definition in place, except for its number of instances.

    Only the primary is ready, so the database's name always reaches it.
    """
    lrp.metric_tags[DATABASE_MEMBER_TAG] = "true"
    lrp.action.run.args[:] = tool_command("members.serve")[1:]
    lrp.environment_variables.update(
        DATABASE_NAME=name_of(lrp), PATRONICTL_CONFIG_FILE=layout.PATRONI_CONFIG
    )
    for mount in lrp.volume_mounts:
        mount.per_instance |= mount.path == layout.VOLUME
    lrp.placement.cell_id, lrp.placement.max_per_cell = "", 1
    lrp.update.CopyFrom(
        d.UpdatePolicy(
            allow_standbys=True, min_healthy_ms=500, watch_ms=0, progress_deadline_ms=HOUR_MS
        )
    )
    checks = lrp.check_definition
    checks.Clear()
    has_started = d.CommandCheck(path="sh", args=_requiring(layout.READY_FILE))
    checks.startup_checks.add(command_check=has_started, interval_ms=1000, timeout_ms=10_000)
    checks.readiness_checks.add(
        command_check=d.CommandCheck(path="sh", args=["-c", _IS_PRIMARY]),
        interval_ms=100,
        timeout_ms=15_000,
        failure_threshold=1,
    )
    command = ["sh", *_requiring(layout.CURRENT_FILE)]
    checks.status_check.CopyFrom(
        d.StatusCheck(
            command=command,
            interval_ms=3000,
            retries=2,
            start_period_ms=DAY_MS,
            start_interval_ms=2000,
        )
    )


def _requiring(file: str) -> list[str]:
    return ["-c", f"test -e {file} || {{ cat {layout.PROBLEM_FILE} 2>/dev/null; exit 1; }}"]
