"""The Docker container backend for diegod. This module holds only the hook that registers it."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from diegod.contracts.backend import ContainerBackend, Finding, Owner
from diegod.plugins import BackendPlugin, hookimpl


def _create_backend(
    owner: Owner, state_dir: Path, settings: Mapping[str, object]
) -> ContainerBackend:
    from diegod_docker.backend import DockerBackend  # imported lazily: it may be unused

    return DockerBackend(owner, state_dir, settings)


def _problems() -> Sequence[Finding]:
    from diegod_docker.doctor import problems

    return problems()


@hookimpl
def diegod_backends() -> Iterator[BackendPlugin]:
    from diegod_docker.programs import PROGRAMS
    from diegod_docker.settings import SCHEMA

    yield BackendPlugin(
        name="docker",
        interface_version=1,
        factory=_create_backend,
        description="runs containers with this host's Docker Engine",
        settings_schema=SCHEMA,
        platforms=("linux",),
        problems=_problems,
        programs=PROGRAMS,
    )
