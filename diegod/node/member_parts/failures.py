"""Reports to the other members why this one cannot run, so that `status` shows the reason."""

import asyncio
import errno
import os
import shutil
from contextlib import suppress
from pathlib import Path

import structlog

from diegod.config.schema import Settings
from diegod.internal.v1.member_probe_pb2 import MemberReport
from diegod.models.cluster.alarms import alarm_text
from diegod.node.member_parts.reports import send_report
from diegod.node.metrics.health import Ready
from diegod.process.disk_reserve import reserve_growth
from diegod.process.identity import RoleIdentity
from diegod.process.parent import supervisor_pid
from diegod.process.statuses import FAILED, HOST_FAULT, PERMANENT_FAILURE, StartError
from diegod.raftbbs.core.members.alarms import clone_alarm
from diegod.raftbbs.monitor.probes import PROBE_EVERY_S
from diegod.raftbbs.store.environment import DATA_FILE, STORE_DIRECTORY, StoreFailed
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, write_over
from diegod.telemetry.health import Health
from diegod.world.own_address import replacement_of

_log = structlog.get_logger("bbs")

_FULL_BYTES = 1 << 20
_CHECK_DISK_EVERY_S = 5.0


def _unwritable(data: Path) -> str:
    """Return why the disk rejects writes to the store, or "". It writes nothing."""
    try:
        os.close(os.open(data / STORE_DIRECTORY / DATA_FILE, os.O_WRONLY))
    except OSError as error:
        if error.errno == errno.EROFS:
            return f"the file system of {data} is read-only"
        if error.errno in (errno.EIO, errno.EPERM):
            return f"the disk of {data} rejects writes ({error.strerror})"
    return ""


def _full(data: Path) -> str:
    with suppress(OSError):
        if shutil.disk_usage(data).free < _FULL_BYTES:
            return f"the disk of {data} is full"
    return ""


async def require_writable_disk(settings: Settings) -> None:
    """Raises StoreFailed. An idle member would not notice a failed disk until the next write."""
    file = Path(settings.node.data_dir, STORE_DIRECTORY, DATA_FILE)
    while True:
        await asyncio.to_thread(reserve_growth, file, settings.bbs.min_free_disk_mb)
        await asyncio.sleep(_CHECK_DISK_EVERY_S)
        if problem := await asyncio.to_thread(_unwritable, Path(settings.node.data_dir)):
            raise StoreFailed(problem)


async def report_failure(settings: Settings, who: RoleIdentity, error: StartError) -> StartError:
    """Return the error to exit with. A disk fault is never final, because it can be repaired."""
    data = Path(settings.node.data_dir)
    if problem := _unwritable(data) or _full(data):
        await send_report(
            settings, who, MemberReport(state=MemberReport.DISK_FAILED, detail=problem)
        )
        # Other programs expect status 1. Our supervisor needs HOST_FAULT to stop waiting.
        if error.status == FAILED and not supervisor_pid():
            return error
        return StartError(error.message, HOST_FAULT)
    if error.status == PERMANENT_FAILURE:
        report = MemberReport(state=MemberReport.STORE_UNUSABLE, detail=error.message)
        await send_report(settings, who, report)
    return error


def _clone_marker(settings: Settings) -> Path:
    """Return the file that marks the store as a clone.

    A marked store never votes again, even after the original has failed.
    """
    return Path(settings.node.data_dir) / STORE_DIRECTORY / "CLONE"


def is_marked_as_clone(settings: Settings) -> bool:
    return os.path.exists(_clone_marker(settings))  # Path.exists raises on a failed disk


def mark_as_clone(settings: Settings, why: str) -> None:
    try:
        write_over(_clone_marker(settings), f"{why}\n".encode(), PUBLIC)
    except SecurityError as error:
        _log.error("bbs.marking_failed", why=error.message)


async def keep_reporting_clone(settings: Settings, who: RoleIdentity, ready: Ready) -> None:
    """Run until cancelled, so that the alarm lasts for as long as the clone is running."""
    configured = settings.node.advertise or settings.node.bind
    host = replacement_of(configured) or configured
    problem = alarm_text(clone_alarm(settings.node.id, host))
    _log.error("bbs.cloned", what=problem)
    ready(lambda: Health(problem))
    while True:
        await send_report(settings, who, MemberReport(state=MemberReport.CLONE, actual_host=host))
        await asyncio.sleep(PROBE_EVERY_S)
