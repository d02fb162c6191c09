"""The rules that keep container subnets apart, and each cell's directory correct."""

from typing import Any

from tests.mutants.mutant import RING, Mutant
from tests.mutants.seen import Seen
from tests.mutants.surgery import around, nothing, rule, says

_NODES = "core/cells/test_network_nodes.py::"
_STREAM = "api/service_feed/test_network_stream.py::"
_INDEX = "raftbbs.api.service_feed.network_index:"
_EXACT = f"{_STREAM}test_a_directory_has_exactly_what_its_cell_may_reach"


def _as_the_only_node(decide: Any, view: Any, command: Any, context: Any) -> Any:
    return decide(Seen(view, scan=lambda nodes: []), command, context)


CLUSTER_NETWORK: tuple[Mutant, ...] = (
    Mutant(
        "join_network/other_nodes",
        "network",
        "two cells are allotted the same subnet",
        rule("join_network", _as_the_only_node),
        (f"{_NODES}test_a_conflict_names_the_overlap_and_the_setting",),
        RING,
        command="join_network",
    ),
    Mutant(
        "subnet-not-reserved",
        "network",
        "the subnet of a removed cell is reused while other cells may still route to it",
        around(
            "raftbbs.core.cells.network_nodes:_has_expired",
            lambda original, node, now_ns: node.HasField("removed_at"),
        ),
        (f"{_NODES}test_the_subnet_of_a_removed_cell_is_reserved_for_a_day",),
    ),
    Mutant(
        "every-service-to-every-cell",
        "network",
        "a cell receives services that its containers may not reach",
        around(f"{_INDEX}NetworkIndex._audience", says(None)),
        (_EXACT,),
        RING,
    ),
    Mutant(
        "closed-service-not-removed",
        "network",
        "a cell retains a service after the policy has closed it",
        around(f"{_INDEX}_changed_domains", says([])),
        (_EXACT,),
        RING,
    ),
    Mutant(
        "new-domain-not-served",
        "network",
        "a container waits forever for the services of its domain",
        around(f"{_INDEX}NetworkIndex._place", nothing),
        (f"{_STREAM}test_a_cell_receives_a_domain_when_a_workload_of_it_is_placed",),
        RING,
    ),
    Mutant(
        "exited-instance-stays-routable",
        "network",
        "connections go to an instance that has exited until its container is destroyed",
        around("cellruntime.core.ending:remove_from_routing", nothing),
        (
            "tests/unit/cellruntime/core/test_addresses.py::"
            "test_an_exit_is_reported_before_the_log_is_read_and_only_once",
        ),
    ),
)
