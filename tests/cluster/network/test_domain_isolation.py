"""Isolation on three real BBS members, of which one has `isolate_domains`, through the CLI."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.roles import Processes, new_site, write_settings
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until

MEMBERS = ("bbs-1", "bbs-2", "bbs-3")
REJECTED = 4


@pytest.fixture
def processes(tmp_path: Path) -> Iterator[Processes]:
    site = new_site(new_terminal(tmp_path / "home"))
    for member_id in MEMBERS:
        site.add("bbs", member_id)
    site.add("brain", "brain-1")
    site.add("cell", "cell-1")  # its exec backend cannot enforce isolation
    site.issue("user", "alice", site.folder / "alice")
    site.furnish()
    site.init_stores()
    made = Processes(site)
    try:
        yield made
    finally:
        made.end()


def test_the_setting_of_a_follower_applies_and_blocks_an_exec_cell(processes: Processes) -> None:
    site = processes.site
    processes.start(*MEMBERS, "brain-1", "cell-1")
    user = site.user()

    def network():
        return user.run("status", "-o", "json").succeeded().record["network"]

    rejected = user.run("domain", "isolate", "shop")
    assert rejected.status == REJECTED
    assert "cell cell-1 cannot enforce" in rejected.err
    user.run("domain", "allow", "blog", "shop/api:80").succeeded()
    assert user.run("domain", "rules", "-o", "name").succeeded().out == "blog shop/api:80\n"

    follower = site.nodes["bbs-3"]
    processes.stop("bbs-3")
    network()  # another member is now the leader
    write_settings(follower, site.settings(follower) | {"network": {"isolate_domains": True}})
    processes.start("bbs-3")
    until("isolation is the default", lambda: network()["policy"]["isolate_by_default"])
    processes.stop("bbs-3")
    assert "cannot_isolate" in [each["kind"] for each in network()["findings"]]
    until(
        "the cell is blocked",
        lambda: "cannot enforce domain isolation" in user.run("cell", "show", "cell-1").out,
    )
    user.run("task", "run", "--detach", "--name", "job", "true").succeeded()
    until(
        "explain gives the reason",
        lambda: "cannot enforce domain isolation" in user.run("explain", "job").out,
    )

    write_settings(follower, site.settings(follower))
    processes.start("bbs-3")
    user.run("task", "wait", "job").succeeded()
    assert not network()["policy"]["isolate_by_default"]
