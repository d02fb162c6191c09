"""Identifies the current run of dockerd, to detect containers that a restart of it stopped.

Without `live-restore`, restarting dockerd stops every container, often with a status that looks
like the process's own. The real outcome of such a process is unknown.
"""

from pathlib import Path

from diegod_docker.engine import DockerEngine

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def boot_id() -> str:
    """Return the host's boot ID, which changes on every reboot."""
    return _BOOT_ID.read_text().strip()


async def run_id(engine: DockerEngine) -> str:
    """Return an ID of dockerd's current run, or "" if it has no default network.

    The ID is that network's creation time: dockerd recreates it whenever it starts without running
    containers.
    """
    found = await engine.find("/networks/bridge")
    return str(found["Created"]) if found else ""


async def has_live_restore(engine: DockerEngine) -> bool:
    """Return whether dockerd's `live-restore` option is enabled.

    With that option, containers keep running while dockerd is down, and dockerd still learns their
    exit statuses.
    """
    info = await engine.get("/info")
    return bool(info["LiveRestoreEnabled"])


async def has_init(engine: DockerEngine) -> bool:
    info = await engine.get("/info")
    return bool(info["InitCommit"]["ID"] != "N/A")  # may be empty even if init is installed
