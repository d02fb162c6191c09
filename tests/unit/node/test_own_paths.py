"""A backend's own paths are protected under any name."""

from diegod_docker.backend import DockerBackend

from diegod.config.schema import ClusterSettings, NodeSettings, Settings
from diegod.contracts.backend import Owner
from diegod.node.cell_parts.own_paths import own_paths


def test_the_socket_of_a_renamed_docker_backend_is_protected(tmp_path):
    (socket := tmp_path / "engine.sock").touch()
    backend = DockerBackend(Owner("c", "cell-1"), tmp_path, {"host": f"unix://{socket}"})
    settings = Settings(cluster=ClusterSettings(name="c"), node=NodeSettings(id="cell-1"))
    assert socket not in own_paths(settings, {})
    assert socket in own_paths(settings, {"engine": backend})
