"""The definition of a replicated database's members."""

from diegod.database_tools import layout
from diegod.models.databases.servers import tool_command
from diegod.models.definitions.features import DATABASE_MEMBER_TAG
from diegod.models.limits import DAY_MS, HOUR_MS
from diegod.models.network.workload_names import name_of
from diegod.v1 import definition_pb2 as d

#: Each run of a check costs about 30 ms of CPU time, so it waits until its file changes. The wait
#: grows to 20 s, because the cell can have lost the first result after a change.
_WAITING_CHECK = """
test -p {pipe} || mkfifo {pipe}; exec 3<>{pipe}
look() {{ test -e {file} && now=yes || now=no; }}
read last wait 2>/dev/null <{pipe}.last
look; test $now = "$last" && read -t $wait -N 1 -u 3
look; test $now = "$last" && wait=$((wait < 15 ? 2 * wait + 1 : 20)) || wait=0
echo $now $wait >{pipe}.last
test $now = yes || {{ {explanation}; exit 1; }}
"""
_CHECK_TIMEOUT_MS = 30_000
_PRINT_PROBLEM = f"cat {layout.PROBLEM_FILE} 2>/dev/null"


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
    script = f"test -e {layout.READY_FILE} || {{ {_PRINT_PROBLEM}; exit 1; }}"
    has_started = d.CommandCheck(path="sh", args=["-c", script])
    checks.startup_checks.add(command_check=has_started, interval_ms=1000, timeout_ms=10_000)
    is_primary = waiting_check(layout.PRIMARY_FILE, "echo it is a standby")
    checks.readiness_checks.add(
        command_check=d.CommandCheck(path="bash", args=["-c", is_primary]),
        interval_ms=100,
        timeout_ms=_CHECK_TIMEOUT_MS,
        failure_threshold=1,
    )
    checks.status_check.CopyFrom(
        d.StatusCheck(
            command=["bash", "-c", waiting_check(layout.CURRENT_FILE, _PRINT_PROBLEM)],
            interval_ms=3000,
            timeout_ms=_CHECK_TIMEOUT_MS,
            retries=2,
            start_period_ms=DAY_MS,
            start_interval_ms=2000,
        )
    )


def waiting_check(file: str, explanation: str) -> str:
    """Return a script for bash that succeeds if the file exists, and else runs `explanation`."""
    return _WAITING_CHECK.format(file=file, pipe=layout.check_pipe(file), explanation=explanation)
