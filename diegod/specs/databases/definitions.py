"""The definitions of a database's server, and of the tasks that work on it."""

from copy import deepcopy

from diegod.database_tools import layout
from diegod.models.databases.names import secret_name, volume_name
from diegod.models.databases.servers import tool_command
from diegod.models.limits import DAY_MS, MINUTE_MS
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.tool_bundle import mount_tools
from diegod.v1 import definition_pb2 as d

CONSOLE_KEY = layout.ROLE_KEY + layout.CONSOLE_ROLE


def server_definition(
    domain: str, name: str, engine: ManagedEngine, rootfs: str, memory_mb: int
) -> d.LrpDefinition:
    """Return the LRP definition of a database server.

    It declares no port, so only the containers of its domain can connect. It has no liveness check
    and no start timeout, because killing a busy or recovering server only prolongs the outage. Its
    report raises an alarm instead.
    """
    lrp = d.LrpDefinition(
        process_guid=name,
        instances=1,
        start_timeout_ms=0,
        stop_timeout_ms=2 * MINUTE_MS,
        crash_policy=d.CrashPolicy(backoff_ms=5000, max_backoff_ms=MINUTE_MS, max_restarts=0),
        update=d.UpdatePolicy(min_healthy_ms=500),
    )
    _run_tool(lrp, domain, rootfs, memory_mb, tool_command("serve"))
    lrp.volume_mounts.add(path=layout.VOLUME, volume=volume_name(domain, name))
    lrp.secrets.add(name=secret_name(name), path=layout.SECRETS)
    if variable := engine.console_password_variable:
        lrp.secrets.add(name=secret_name(name), key=CONSOLE_KEY, environment_variable=variable)
    script = f"test -e {layout.READY_FILE} || ! echo the server is not ready yet"
    is_ready = d.CommandCheck(path="sh", args=["-c", script])
    lrp.check_definition.startup_checks.add(command_check=is_ready, timeout_ms=10_000)
    return lrp


def updated_server(server: d.LrpDefinition, rootfs: str, memory_mb: int) -> d.LrpDefinition:
    """Return the server's definition with this release's tools.

    Other changes by `lrp update` remain.
    """
    lrp = deepcopy(server)
    _run_tool(lrp, lrp.domain, rootfs, memory_mb, tool_command("serve"))
    return lrp


def tool_task(domain: str, rootfs: str, memory_mb: int, command: list[str]) -> d.TaskDefinition:
    """Return a task without a guid, a volume or a secret."""
    task = d.TaskDefinition(retention_ms=DAY_MS)
    _run_tool(task, domain, rootfs, memory_mb, command)
    return task


def _run_tool(
    work: d.LrpDefinition | d.TaskDefinition,
    domain: str,
    rootfs: str,
    memory_mb: int,
    command: list[str],
) -> None:
    work.domain, work.rootfs, work.memory_mb = domain, rootfs, memory_mb
    work.action.run.CopyFrom(d.RunAction(path=command[0], args=command[1:]))
    work.environment_variables["DATABASE_MEMORY_MB"] = str(memory_mb)
    work.container.drop_capabilities[:] = ["ALL"]
    if isinstance(work, d.LrpDefinition):
        work.container.shm_mb = memory_mb // 2  # for parallel queries and index builds
    mount_tools(work)
