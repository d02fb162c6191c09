"""The runc container backend for diegod. This module holds only the hook that registers it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from diegod.contracts.backend import ContainerBackend, Finding, Owner
from diegod.plugins import BackendPlugin, hookimpl


def _create_backend(
    owner: Owner, state_dir: Path, settings: Mapping[str, object]
) -> ContainerBackend:
    from diegod_runc.backend import RuncBackend  # imported lazily: a cell may use another backend

    return RuncBackend(owner, state_dir, settings)


def _problems(
    runtime: str = "runc", settings: Mapping[str, object] | None = None
) -> Sequence[Finding]:
    from diegod_runc.doctor import problems

    return problems(runtime, settings)


def _for_settings(settings: Mapping[str, object]) -> BackendPlugin:
    from diegod_runc.programs import used_with
    from diegod_runc.runtime_choice import kind_of

    [plugin] = diegod_backends()
    runtime = str(settings.get("runtime", "runc"))
    programs = used_with(runtime, kind_of(runtime))
    return replace(plugin, problems=partial(_problems, runtime, settings), programs=programs)


@hookimpl
def diegod_backends() -> Iterator[BackendPlugin]:
    from diegod_runc.programs import PROGRAMS
    from diegod_runc.settings import SCHEMA

    yield BackendPlugin(
        name="runc",
        interface_version="1.11",
        factory=_create_backend,
        description="runs containers with runc: namespaces, cgroups, one IP address each",
        settings_schema=SCHEMA,
        platforms=("linux",),
        problems=_problems,
        programs=PROGRAMS,
        for_settings=_for_settings,
    )
