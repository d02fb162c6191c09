"""Services between machines: real HTTP clients by name, during a drain and a machine's loss."""

import time
from collections.abc import Iterator

import pytest

from tests.cluster.site_on_machines import SiteOnMachines, site_on_machines
from tests.cluster.steady_asking import asked_all_the_time, in_container
from tests.cluster.steady_client import CLIENTS
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root]

_PAGE = "mkdir -p /tmp/w; echo $DIEGOD_CELL_ID > /tmp/w/index.html; exec httpd -f -p 8080 -h /tmp/w"


@pytest.fixture
def three(terminal: Terminal) -> Iterator[SiteOnMachines]:
    with site_on_machines(terminal, 3) as site:
        yield site


def test_a_container_reaches_a_service_on_other_machines(three: SiteOnMachines) -> None:
    words = ("-n", "2", "-p", "8080", "--check", "http:8080", "--min-healthy", "100ms")
    three.run("lrp", "run", "web", *words, "--", "sh", "-c", _PAGE)
    ask = "for i in $(seq 30); do wget -qO- http://web.internal:8080; done | sort -u"
    seen = three.run("lrp", "ps", "web", "-o", "json")
    serving = {each for each in ("cell-1", "cell-2", "cell-3") if f'"cell_id": "{each}"' in seen}
    assert len(serving) == 2
    for _ in range(3):  # each time from another cell
        asked = three.run("task", "run", "--rm", "--", "sh", "-c", f"{ask}; echo $DIEGOD_CELL_ID")
        assert set(asked.split()[:-1]) == serving
    moved = sorted(serving - {"cell-1"})[0]
    three.run("cell", "drain", moved)
    until(
        "only the others answer",
        lambda: moved not in three.run("task", "run", "--rm", "--", "sh", "-c", ask),
    )


@pytest.mark.timeout(240)
def test_an_unresponsive_machine_loses_only_its_in_flight_requests(three: SiteOnMachines) -> None:
    words = ("-n", "3", "-p", "8080", "--check", "http:8080", "--min-healthy", "100ms")
    three.run("lrp", "run", "web", *words, "--", "sh", "-c", _PAGE)
    three.run("lrp", "run", "window", "-n", "3", "--", "sleep", "100000")
    client = in_container(three.container_on("cell-2", "window"), three.site.folder)
    with asked_all_the_time("web:8080", client) as asked:
        time.sleep(2)
        three.machine_of("cell-3").run("ip", "link", "set", "eth0", "down")
        silent_at = time.time()
        until(
            "the others took over",
            lambda: "cell-3" not in three.run("lrp", "ps", "web", "-o", "json"),
            within_s=60,
        )
        time.sleep(2)
    assert len(asked.lost) <= CLIENTS, asked.told({"silence": silent_at})
    assert not asked.failed_connections
    assert asked.answered > 500
