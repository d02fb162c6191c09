"""The gVisor container backend for diegod. This module holds only the hook that registers it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from diegod.contracts.backend import ContainerBackend, Finding, Owner
from diegod.plugins import BackendPlugin, hookimpl


def _create_backend(
    owner: Owner, state_dir: Path, settings: Mapping[str, object]
) -> ContainerBackend:
    from diegod_gvisor.backend import GvisorBackend  # imported lazily: it needs Linux

    return GvisorBackend(owner, state_dir, settings)


def _problems(settings: Mapping[str, object] | None = None) -> Sequence[Finding]:
    from diegod_gvisor.prerequisites import problems

    return problems(settings or {})


def _for_settings(settings: Mapping[str, object]) -> BackendPlugin:
    [plugin] = diegod_backends()
    return replace(plugin, problems=partial(_problems, settings))


@hookimpl
def diegod_backends() -> Iterator[BackendPlugin]:
    from diegod.backends.oci_settings import HOST_PROGRAMS, SETTINGS_SCHEMA

    from diegod_gvisor.requirements import HOST_KERNEL_SETTINGS, RUNSC

    known = SETTINGS_SCHEMA["properties"]
    properties = {key: known[key] for key in known if key not in HOST_KERNEL_SETTINGS}
    yield BackendPlugin(
        name="gvisor",
        interface_version="1.13",
        factory=_create_backend,
        description="runs each container under its own kernel, with gVisor",
        settings_schema={**SETTINGS_SCHEMA, "properties": properties},
        platforms=("linux",),
        problems=_problems,
        programs=(RUNSC, *HOST_PROGRAMS),
        for_settings=_for_settings,
    )
