"""Finds host problems that would prevent Windows containers from working, each with one fix.

It inspects the host without changing it. The cell's self-test container detects the problems that
only a running container can reveal.
"""

import ctypes
from collections.abc import Sequence
from typing import Any

from diegod.contracts.backend import BackendError, Finding

_TIMEOUT_S = 10.0
_STEPS = (
    "run Enable-WindowsOptionalFeature -Online -FeatureName Containers and reboot, or follow"
    " the instructions in the error message"
)


def problems() -> Sequence[Finding]:
    """Return only the first problem, because each one hides the later ones."""
    try:
        _probe_services()
    except BackendError as error:
        return [Finding(str(error), "this host cannot run Windows containers", _STEPS)]
    windows: Any = ctypes
    if not windows.windll.shell32.IsUserAnAdmin():
        return [
            Finding(
                "not running as an administrator",
                "the Windows container services require administrator rights",
                "run the cell as a LocalSystem service, or from an administrator console",
            )
        ]
    return []


def _probe_services() -> None:
    """Load every DLL, and send one request to each service."""
    from diegod_windows_hcs.dll import computecore, computenetwork, vmcompute  # noqa: F401
    from diegod_windows_hcs.settings import HcsSettings

    computecore.systems({}, _TIMEOUT_S)
    computenetwork.network(HcsSettings().network)
