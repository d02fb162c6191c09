"""Reports that an update of the operating system takes effect only after a reboot."""

import os
import re
from contextlib import suppress
from pathlib import Path

from diegod.config.default_file import DEFAULT_FILE
from diegod.config.schema import Settings
from diegod.models.cluster.alarms import REBOOT_KIND
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

_CHECK_EVERY_S = 10.0
#: Only the first of a machine's roles reports.
_REPORTING_ROLES = ("bbs", "cell", "router")


class RebootWatch:
    def __init__(self, role: str, settings: Settings, clock: Clock) -> None:
        first = next((each for each in _REPORTING_ROLES if each in settings.roles), role)
        # A computer that runs only a dev cluster has no such file.
        self._reports = role == first and os.path.exists(DEFAULT_FILE)
        self._role, self._node_id, self._clock = role, settings.node.id, clock
        self._reason, self._check_at = "", clock.monotonic()

    def alarms(self) -> list[Alarm]:
        if self._reports and (now := self._clock.monotonic()) >= self._check_at:
            self._reason, self._check_at = reboot_reason(Path("/")), now + _CHECK_EVERY_S
        if not self._reason:
            return []
        # The leader adds the name of a cell or a router.
        subject = self._node_id if self._role == "bbs" else "its machine"
        alarm = Alarm(
            kind=REBOOT_KIND,
            about=f"{self._role}/{self._node_id}",
            what=f"{subject} needs a reboot to apply {self._reason}",
            fix=f"run `diegod machine reboot {self._node_id}` when convenient",
            is_warning=True,
            is_host_fault=True,
        )
        return [alarm]


def reboot_reason(root: Path) -> str:
    """Return "" if no reboot is pending.

    Debian writes Ubuntu's marker file only if unattended-upgrades is installed, so the kernels are
    checked too. An update may retain a kernel's name, and dpkg sets its mtime to the build time.
    """
    with suppress(OSError):
        booted = re.search(r"^btime (\d+)", (root / "proc/stat").read_text(), re.MULTILINE)
        kernels = root.glob("boot/vmlinu[xz]-*")
        if booted and any(each.stat().st_ctime > int(booted[1]) for each in kernels):
            return "a kernel update"
    return "updated packages" if os.path.exists(root / "run/reboot-required") else ""
