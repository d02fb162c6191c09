"""One virtual machine for the whole run, with the Debian package and a cluster."""

from collections.abc import Iterator

import pytest

from tests.cluster.ledger import Database
from tests.needs import run_tool
from tests.packages.machines.installed import package_under_test
from tests.vm.site import PATIENCE_S, Site, add_redis, site


@pytest.fixture(scope="session")
def vm(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    run_tool("vm.sh", "amd64")
    with site(tmp_path_factory.mktemp("vm"), package_under_test()) as found:
        yield found


@pytest.fixture(scope="session")
def database(vm: Site, tmp_path_factory: pytest.TempPathFactory) -> Database:
    """A Redis server that stores its data in a volume."""
    add_redis(vm, tmp_path_factory.mktemp("redis"))
    vm.run("volume", "create", "ledger", "--size", "64").succeeded()
    found = Database(vm, "db", vm.port_here, answer_within_s=60)
    found.start("ledger", "--image", "redis", timeout_s=PATIENCE_S)
    return found
