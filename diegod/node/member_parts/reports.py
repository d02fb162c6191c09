"""Sends reports to the other members for a member that cannot send them itself.

The supervisor imports this module, so it must not import the BBS.
"""

import asyncio
from contextlib import suppress
from pathlib import Path

from diegod.config.schema import Settings
from diegod.internal.v1.member_probe_pb2 import MemberReport
from diegod.models.cluster.disk_hang import hang_text
from diegod.models.errors import DomainError
from diegod.process import identity
from diegod.process.disk_probe import DiskProbe
from diegod.process.statuses import StartError
from diegod.rpc.methods.internal import MemberProbeApi
from diegod.security.identity import Role
from diegod.world import Clock

_TIMEOUT_S = 2.0


def members_file(settings: Settings) -> Path:
    return Path(settings.node.data_dir) / "members"


def saved_members(settings: Settings) -> list[str]:
    """Return the API addresses of all members, for a member that cannot open its store."""
    try:
        return members_file(settings).read_text("utf-8").split()
    except (OSError, UnicodeDecodeError):
        return []


async def send_report(settings: Settings, who: identity.RoleIdentity, report: MemberReport) -> None:
    report.member_id = settings.node.id
    # A clone's address is that of its original.
    dialer = identity.RoleIdentity(who.source).dialer()

    async def send_to(address: str) -> None:
        with suppress(DomainError):
            await dialer.call(address, MemberProbeApi.PROBE, report, _TIMEOUT_S)

    try:
        await asyncio.gather(*map(send_to, saved_members(settings)))
    finally:
        await dialer.close()


async def report_hanging_disk(settings: Settings, clock: Clock) -> None:
    """Probe the member's disk until cancelled, and report for as long as it hangs.

    This runs outside the member's process, which can block entirely: even a read of the store
    writes to LMDB's lock file.
    """
    probe = DiskProbe(members_file(settings))
    text = hang_text(settings.node.data_dir)
    report = MemberReport(state=MemberReport.DISK_FAILED, detail=text, disk_hangs=True)
    while True:
        if await probe.problem():
            with suppress(StartError):  # the member reports a problem of its certificate
                await send_report(settings, identity.load(settings, Role.BBS, clock), report)
        await probe.pause()
