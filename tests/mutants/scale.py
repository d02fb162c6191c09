"""The rules that keep a large cluster correct while it batches, resumes and queues."""

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import around, rewrite, says

_FEED = "raftbbs.api.service_feed"
_RESUME = f"{_FEED}.live_network:LiveNetwork.can_resume"
_ROWS = "raftbbs.api.workloads.cell_rows:RowsByCell"
_LEASES = "raftbbs.core.cluster.leases:LeaseTable"
_TESTS = "api/service_feed/test_resume.py::"
_EXACT = f"{_TESTS}test_a_resumed_directory_is_exact"
_FOREIGN = f"{_TESTS}test_a_position_with_another_domain_or_policy_is_not_resumed"
_SCAN = "api/workloads/test_cell_rows.py::test_the_index_agrees_with_a_scan"
_CONGESTION = "test_overload.py::test_congestion_in_a_large_cluster_delays_an_expiry"
_FLOOD = (
    "tests/unit/scheduler/test_flood.py::"
    "test_many_new_lrps_neither_delay_a_repair_nor_fail_while_queued"
)

SCALE = tuple(
    Mutant(f"scale-{name}", "scale", breaks, install, (test,))
    for name, breaks, install, test in (
        (
            "removals-last",
            "a cell loses a row that has moved between two topics",
            rewrite(f"{_FEED}.topics:Topics.missing", "removals + rows", "rows + removals"),
            f"{_TESTS}test_a_cell_retains_a_service_that_moves_between_two_of_its_topics",
        ),
        (
            "partial-update",
            "a cell applies a part of an update",
            rewrite("rpc.network_position:complete_updates", "elif not is_snapshot", "elif False"),
            _EXACT,
        ),
        (
            "expired-removals",
            "a cell retains a row whose removal has expired",
            rewrite(
                f"{_FEED}.topics:Topics.expire", "self.oldest = checkpoints", "_ = checkpoints"
            ),
            f"{_TESTS}test_a_cell_that_has_missed_expired_removals_loads_a_snapshot",
        ),
        (
            "any-policy",
            "a cell resumes with rows that another policy has selected",
            rewrite(_RESUME, "policy_digest == self.policy_digest", "True"),
            _FOREIGN,
        ),
        (
            "any-domain",
            "a cell learns the guids of a domain that it does not serve",
            rewrite(_RESUME, "position.served <=", "frozenset() <="),
            _FOREIGN,
        ),
        (
            "slow-removal",
            "an instance that stops serving stays in the rotation",
            around(f"{_FEED}.network_index:_leaves_rotation", says(False)),
            f"{_TESTS}test_removals_and_placements_do_not_wait_behind_additions",
        ),
        (
            "unpublished-rows",
            "a cell's list lacks a row that was just stored",
            rewrite(f"{_ROWS}.rows", "state.changes_after(self.revision)", "()"),
            _SCAN,
        ),
        (
            "dropped-revisions",
            "a cell that resumes late misses changes",
            rewrite(f"{_ROWS}.changes_after", "has_dropped or ", ""),
            _SCAN,
        ),
        (
            "congestion-ignored",
            "an overloaded leader declares live cells missing",
            around(f"{_LEASES}._is_congested", says(False)),
            _CONGESTION,
        ),
        (
            "endless-congestion",
            "a lost cell is not replaced while the leader is busy",
            rewrite(f"{_LEASES}.expired", "CONGESTION_TTLS", "math.inf"),
            _CONGESTION,
        ),
        (
            "no-claim-window",
            "the brain places faster than the cells claim",
            around("scheduler.core.auction.claim_window:ClaimWindow.is_full", says(False)),
            _FLOOD,
        ),
        (
            "deadline-in-queue",
            "an LRP fails because it has waited in the brain's queue",
            rewrite(
                "scheduler.core.convergence.new_lrps:NewLrpQueue.admit",
                "if self._is_behind",
                "if False",
            ),
            _FLOOD,
        ),
    )
)
