"""The hook that registers this backend."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerBackend, Finding, Owner
from diegod.plugins import BackendPlugin, hookimpl


def _create_backend(
    owner: Owner, state_dir: Path, settings: Mapping[str, object]
) -> ContainerBackend:
    if os.name != "nt":
        raise BackendError("backend windows_hcs requires Windows: use runc or exec on this host")
    from diegod_windows_hcs.backend import HcsBackend  # its DLLs exist only on Windows

    return HcsBackend(owner, state_dir, settings)


def _problems() -> Sequence[Finding]:
    from diegod_windows_hcs.doctor import problems

    return problems()


@hookimpl
def diegod_backends() -> Iterator[BackendPlugin]:
    from diegod_windows_hcs.settings import SCHEMA

    yield BackendPlugin(
        name="windows_hcs",
        interface_version=1,
        factory=_create_backend,
        description="runs Windows Server containers with the Host Compute Service",
        settings_schema=SCHEMA,
        platforms=("win32",),
        problems=_problems,
    )
