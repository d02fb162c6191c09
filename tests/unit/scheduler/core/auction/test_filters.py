"""The built-in filters: which cells they admit, and how they explain rejections."""

import pytest

from diegod.contracts.strategy import HostFolderNeed
from diegod.models.definitions.host_access import HostAccess
from diegod.scheduler.core.auction.filters import BUILTIN, FixedFilter
from diegod.v1.record_pb2 import HostFolder
from tests.unit.scheduler.core.auction_inputs import RULES, a_cell, a_table, task


@pytest.mark.parametrize(
    ("required", "optional", "asked", "admitted"),
    [
        ([], [], [], True),
        (["gold"], [], [], False),
        (["gold"], [], ["gold"], True),
        ([], [], ["gold"], False),
        ([], ["gold"], ["gold"], True),
        ([], ["gold"], [], True),
        (["gold"], ["gpu"], ["gold"], True),
        (["gold"], ["gpu"], ["gold", "gpu"], True),
        (["gold"], ["gpu"], ["gpu"], False),
        (["gold", "eu"], [], ["gold"], False),
    ],
)
def test_workload_needs_all_required_tags_of_a_cell_and_may_use_its_optional_tags(
    required: list[str], optional: list[str], asked: list[str], admitted: bool
) -> None:
    cell = a_cell("c", placement_tags=required, optional_placement_tags=optional)
    work = task("t", placement_tags=frozenset(asked)).work
    columns = a_table([cell]).columns(work)
    assert RULES.filters["placement-tags"].admits(columns, work).tolist() == [admitted]


@pytest.mark.parametrize(
    ("offered", "asked", "admitted"),
    [
        (["preloaded:busybox", "dir"], "dir", True),
        (["preloaded:busybox"], "preloaded:jammy", False),
        ([], "dir", False),
        ([], "", True),
    ],
)
def test_rootfs_must_be_offered_under_its_exact_name(
    offered: list[str], asked: str, admitted: bool
) -> None:
    work = task("t", rootfs_provider=asked).work
    columns = a_table([a_cell("c", rootfs_providers=offered)]).columns(work)
    assert RULES.filters["rootfs"].admits(columns, work).tolist() == [admitted]


def test_all_filters_are_cached_except_those_for_capacity_ports_and_crowding() -> None:
    asked_again = [name for name, each in BUILTIN.items() if not isinstance(each, FixedFilter)]
    assert asked_again == ["crowding", "host-ports", "memory", "disk", "containers", "cpu", "pids"]


def test_rejection_names_the_missing_tag() -> None:
    work = task("t", placement_tags=frozenset(["gpu", "eu"])).work
    columns = a_table([a_cell("c", optional_placement_tags=["eu"])]).columns(work)
    each = RULES.filters["placement-tags"]
    refused = ~each.admits(columns, work)
    assert (
        each.explain(columns, work, refused) == "with mismatched placement tags (c has no tag gpu)"
    )


def test_host_directory_must_be_offered_by_the_cell() -> None:
    uploads = HostFolder(name="uploads", path="/srv/uploads", read_only=True)
    cells = [a_cell("c-1"), a_cell("c-2", host_folders=[uploads])]
    columns = a_table(cells).columns(task("t").work)
    each = RULES.filters["host-folders"]
    for written, admitted in ((False, [False, True]), (True, [False, False])):
        work = task("t", host_folders=frozenset([HostFolderNeed("uploads", written, "")])).work
        assert each.admits(columns, work).tolist() == admitted
    why = "without a host directory (c-1 does not offer host directory uploads)"
    assert each.explain(columns, work, ~each.admits(columns, work)) == why


def test_workload_needs_a_cell_that_supports_its_features() -> None:
    cells = [a_cell("c-1"), a_cell("c-2", features=["secrets"])]
    cells.append(a_cell("c-3", features=["secrets", "new"]))
    columns, each = a_table(cells).columns(task("t").work), RULES.filters["features"]
    for used, admitted in (
        ((), [True, True, True]),
        (("secrets",), [False, True, True]),
        (("new", "secrets"), [False, False, True]),
    ):
        work = task("t", features=used).work
        assert each.admits(columns, work).tolist() == admitted
    assert "without new" in each.explain_one(columns, 1, work)


def test_restricted_workload_needs_a_cell_that_allows_host_access() -> None:
    on_host = {"features": ["host-access"], "exec_rootfs_providers": ["preloaded:busybox"]}
    cells = [a_cell("c-1", **on_host), a_cell("c-2", **on_host, exec_domains=["ops"])]
    columns, each = a_table(cells).columns(task("t").work), RULES.filters["host-access"]
    for access, admitted in (
        (None, [True, True]),
        (HostAccess("ops"), [False, True]),
        (HostAccess("blog"), [False, False]),
    ):
        work = task("t", host_access=access, rootfs_provider="preloaded:busybox").work
        assert each.admits(columns, work).tolist() == admitted
