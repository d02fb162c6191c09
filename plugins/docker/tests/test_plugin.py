"""The plugin's hook, entry point and settings."""

import tomllib
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, Owner

import diegod_docker
from diegod_docker import diegod_backends
from diegod_docker.backend import DockerBackend
from diegod_docker.settings import SCHEMA, DockerSettings


def test_hook_registers_the_docker_backend(tmp_path: Path) -> None:
    (record,) = diegod_backends()
    assert (record.name, record.platforms) == ("docker", ("linux",))
    assert isinstance(record.factory(Owner("c", "cell-1"), tmp_path, {}), DockerBackend)


def test_entry_point_is_declared_in_pyproject() -> None:
    about = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())
    entry_points = about["project"]["entry-points"]
    assert entry_points == {"diegod": {"docker": diegod_docker.__name__}}


def test_schema_lists_every_setting() -> None:
    assert vars(DockerSettings()).keys() == SCHEMA["properties"].keys()  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    ("settings", "why"),
    [
        ({"hots": "x"}, "unknown setting 'hots'; did you mean host?"),
        ({"host": "tcp://10.0.0.1:2375"}, "must run on this host"),
        ({"host": "docker.sock"}, "not an absolute path"),
        ({"subnet": "10.0.0.0/30"}, "between /16 and /28"),
        ({"preloaded": "busybox"}, "NAME = directory"),
        ({"max_ulimits": {"nofile": -1}}, "0 or more"),
    ],
)
def test_invalid_setting_is_rejected_with_the_reason(settings: dict[str, object], why: str) -> None:
    with pytest.raises(BackendError, match="docker: ") as raised:
        DockerSettings.parse(settings)
    assert why in str(raised.value)


async def test_missing_engine_error_suggests_starting_docker(tmp_path: Path) -> None:
    backend = DockerBackend(Owner("c", "cell-1"), tmp_path, {"host": str(tmp_path / "none.sock")})
    try:
        with pytest.raises(
            BackendError, match=r"cannot connect to the Docker Engine .*`systemctl start docker`"
        ):
            await backend.open()
    finally:
        await backend.close()
