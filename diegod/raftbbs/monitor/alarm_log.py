"""Logs the alarms about members, because `status` cannot show them without a leader."""

import asyncio

import structlog

from diegod.models.cluster.alarms import alarm_text
from diegod.raftbbs.monitor.probes import PROBE_EVERY_S, MemberProbes

_log = structlog.get_logger("bbs")


async def log_new_alarms(probes: MemberProbes) -> None:
    logged: set[str] = set()
    while True:
        await asyncio.sleep(PROBE_EVERY_S)
        current = set(map(alarm_text, probes.alarms()))
        for text in sorted(current - logged):
            _log.warning("alarm.raised", what=text)
        logged = current
