"""The removal of a network that dockerd retains, which no test can cause on demand."""

from pathlib import Path

import pytest
from diegod.contracts.backend import Owner

from diegod_docker.api_errors import DockerApiError
from diegod_docker.names import DockerNames
from diegod_docker.network import DockerNetwork

NAMES = DockerNames.of(Owner("cluster", "cell-1"), Path("/state"))


class RejectingEngine:
    def __init__(self, status, containers):
        self._status = status
        self._network = {"Id": "1f", "Labels": NAMES.labels, "Containers": containers}

    async def get(self, path):
        return self._network

    find = get

    async def delete(self, path):
        raise DockerApiError(self._status, "rejected")


async def test_a_miscounted_network_is_reported_and_does_not_fail_the_sweep(caplog):
    await DockerNetwork(RejectingEngine(403, {}), NAMES, None).sweep()
    assert f"restart dockerd and run `docker network rm {NAMES.network}`" in caplog.text


@pytest.mark.parametrize(("status", "containers"), [(403, {"c0": {"Name": "other"}}), (500, {})])
async def test_other_rejections_fail_the_sweep(status, containers):
    with pytest.raises(DockerApiError):
        await DockerNetwork(RejectingEngine(status, containers), NAMES, None).sweep()
