"""The checks that prevent two writers, and silent or understated loss, in replicated volumes."""

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import Install, rewrite

_LEASES, _PROMOTION = "cellruntime.core.write_leases", "models.replication.promotion"
_CELL, _RULES = "cellruntime.volumes.replication", "raftbbs.core.replication"
_LEASE_TESTS = "tests/unit/cellruntime/core/test_write_leases.py::"
_PROMOTION_TESTS = "tests/unit/models/replication/test_promotion.py::"
_FAILOVER_TESTS = "core/replication/test_failover.py::"
_MOVE_TESTS = "core/replication/test_planned_changes.py::"
_LIFECYCLE_TESTS = "core/replication/test_lifecycle.py::"


def _story(name: str) -> str:
    return (
        "tests/sim/test_replication.py"
        f"::test_each_scripted_scenario_preserves_the_invariants[{name}]"
    )


def _mutant(name: str, breaks: str, install: Install, test: str) -> Mutant:
    """Create a mutant named COMMAND/CHECK for a command's guard, or else `replication-NAME`."""
    command = name.rpartition("/")[0]
    name = name if command else f"replication-{name}"
    return Mutant(name, "replication", breaks, install, (test,), command=command)


REPLICATION: tuple[Mutant, ...] = (
    _mutant(
        "lease-outlasts-the-cell",
        "the BBS's lease lasts longer than a replica waits",
        rewrite(
            f"{_LEASES}:PrimaryLease.renew_from_bbs", "cell_until + BBS_LEASE_EXTRA_S", "math.inf"
        ),
        f"{_LEASE_TESTS}test_the_bbs_lease_expires_soon_after_the_cells_lease",
    ),
    _mutant(
        "lease-for-an-old-primary",
        "a replaced primary renews its lease",
        rewrite(f"{_LEASES}:PrimaryLease.renew_from_bbs", "is_primary and ", ""),
        f"{_LEASE_TESTS}test_only_the_undisputed_primary_gets_a_bbs_lease",
    ),
    _mutant(
        "lease-during-a-failover",
        "the BBS renews the lease while replicas wait for its end",
        rewrite(f"{_LEASES}:PrimaryLease.renew_from_bbs", "is_failing_over(folder) or ", ""),
        _story("pool_becomes_read_only"),
    ),
    _mutant(
        "lease-from-a-restored-record",
        "an outdated record grants a lease",
        rewrite(f"{_LEASES}:PrimaryLease.renew_from_bbs", " or state.unconfirmed", ""),
        f"{_LEASE_TESTS}test_only_the_undisputed_primary_gets_a_bbs_lease",
    ),
    _mutant(
        "lease-from-one-replica",
        "one replica renews the lease while another is promoted",
        rewrite(f"{_LEASES}:PrimaryLease.until", "min(granted", "max(granted"),
        _story("primary_and_one_replica_are_isolated"),
    ),
    _mutant(
        "unlimited-lease-inherited",
        "a primary with a new replica is never fenced",
        rewrite(f"{_LEASES}:PrimaryLease.inherit", "math.isfinite(until)", "True"),
        f"{_LEASE_TESTS}test_only_a_finite_lease_is_inherited",
    ),
    _mutant(
        "lease-not-inherited",
        "a restart of the agent kills the writer",
        rewrite(f"{_LEASES}:PrimaryLease.inherit", "math.isfinite(until)", "False"),
        _story("agent_restarts_as_replication_ends"),
    ),
    _mutant(
        "no-lease-from-replicas",
        "a BBS without a quorum stops the writer",
        rewrite(f"{_LEASES}:PrimaryLease.renew_from_replica", " + WRITE_LEASE_S", ""),
        _story("agents_restart_without_a_quorum"),
    ),
    _mutant(
        "grant-forgotten",
        "a replica is promoted during the lease that it granted",
        rewrite(f"{_LEASES}:ReplicaPromise.grant", " + WRITE_LEASE_S", ""),
        _story("primary_reaches_only_its_replica"),
    ),
    _mutant(
        "grant-forgotten-at-a-restart",
        "a replica ignores the previous agent's grant",
        rewrite(f"{_LEASES}:ReplicaPromise.__init__", " + WRITE_LEASE_S", ""),
        _story("replica_restarts_after_a_grant"),
    ),
    _mutant(
        "bbs-lease-ignored",
        "a replica is promoted during the BBS's lease",
        rewrite(f"{_LEASES}:ReplicaPromise.is_primary_fenced", "self._failover.lease_ms", "0"),
        _story("operator_accepts_the_loss"),
    ),
    _mutant(
        "no-fence-margin",
        "the fence has no time to kill the writers",
        rewrite(f"{_LEASES}:ReplicaPromise.is_primary_fenced", " + FENCE_MARGIN_S", ""),
        f"{_LEASE_TESTS}test_a_replica_waits_for_both_leases",
    ),
    _mutant(
        "wait-of-an-earlier-attempt",
        "a second failover does not wait for the BBS's lease",
        rewrite(f"{_LEASES}:ReplicaPromise.note_failover", "failover.attempt !=", "not"),
        f"{_LEASE_TESTS}test_only_another_attempt_restarts_the_wait",
    ),
    _mutant(
        "loss-without-the-bbs-lease",
        "the loss omits the writes during a partition",
        rewrite(f"{_LEASES}:ReplicaPromise.loss_s", "max(self._until, bbs_until)", "self._until"),
        _story("primary_returns_after_an_offer"),
    ),
    _mutant(
        "grant-during-a-failover",
        "a primary without the BBS blocks its failover",
        rewrite(f"{_CELL}.replica:ReplicaRole.renew_lease", "record.withholds_leases or ", ""),
        _story("primary_reaches_only_its_replica"),
    ),
    _mutant(
        "replica-not-promotable",
        "the lease stays unlimited although a replica is complete",
        rewrite(
            f"{_CELL}.replica_links:ReplicaLinks._publish",
            "self._record.promotable or self._saved",
            "()",
        ),
        _story("frozen_agent_with_a_task"),
    ),
    _mutant(
        "replica-clock-trusted",
        "a slow clock hides the age of a snapshot",
        rewrite(f"{_CELL}.replica:ReplicaRole._offer", "self._receiver.is_estimate", "False"),
        _story("replica_boots_with_a_slow_clock"),
    ),
    _mutant(
        "primary-clock-trusted",
        "a fast clock hides the age of a snapshot",
        rewrite(f"{_CELL}.receiver:SnapshotReceiver.__init__", "record.snapshot_at or ", ""),
        _story("primary_clock_is_ahead"),
    ),
    _mutant(
        "oldest-promoted",
        "a replica with older data is promoted",
        rewrite(f"{_PROMOTION}:judge_promotion", "max(offered", "min(offered"),
        _story("newest_replica_offers_last"),
    ),
    _mutant(
        "first-offer-promoted",
        "the promotion does not wait for a newer replica",
        rewrite(f"{_PROMOTION}:judge_promotion", " or now < offers_deadline(folder)", ""),
        _story("newest_replica_offers_last"),
    ),
    _mutant(
        "any-loss-allowed",
        "a failover exceeds the maximum loss",
        rewrite(f"{_PROMOTION}:judge_promotion", "allowed_loss_ms(volume, folder)", "1e18"),
        _story("operator_accepts_the_loss"),
    ),
    _mutant(
        "incomplete-replica-promoted",
        "a replica that the lease does not depend on is promoted",
        rewrite(f"{_PROMOTION}:judge_promotion", "each.state != VolumeReplica.COPYING", "True"),
        f"{_PROMOTION_TESTS}test_an_unusable_replica_is_ignored",
    ),
    _mutant(
        "missing-replica-promoted",
        "a missing cell gets the primary",
        rewrite(f"{_PROMOTION}:judge_promotion", "is_present(each.cell_id)", "True"),
        f"{_PROMOTION_TESTS}test_an_unusable_replica_is_ignored",
    ),
    _mutant(
        "newer-snapshot-deleted",
        "a replica deletes writes that the new primary lacks",
        rewrite(f"{_PROMOTION}:has_survived", " and sequence <= each.sequence", ""),
        f"{_PROMOTION_TESTS}test_snapshot_survives_a_failover_only_if_it_is_in_the_new_primarys_history",
    ),
    _mutant(
        "writes-not-set-aside",
        "the old primary deletes its unreplicated writes",
        rewrite(
            f"{_CELL}.role_changes:_remove_live", "await storage.is_changed_since(common)", "False"
        ),
        _story("power_cut"),
    ),
    _mutant(
        "last-copy-deleted",
        "a replaced replica deletes its data while the primary is lost",
        rewrite(
            f"{_CELL}.local_copy:LocalCopy._as_unlisted",
            "_is_primary_in_doubt(view.folder)",
            "False",
        ),
        _story("replaced_replica_reaches_a_lost_primary"),
    ),
    _mutant(
        "handover-with-a-writer",
        "a move finishes while a container can write",
        rewrite(f"{_CELL}.handover:Handover._finish", "self._parts.users.is_mounted(key)", "False"),
        _story("idle_writer_stops_late"),
    ),
    _mutant(
        "handover-of-an-old-snapshot",
        "a move loses the last writes",
        rewrite(
            f"{_CELL}.handover:Handover._finish", "await self._source.current()", "target.snapshot"
        ),
        _story("target_cannot_record_the_last_snapshot"),
    ),
    _mutant(
        "handover-before-the-transfer",
        "the target lacks the last snapshot",
        rewrite(f"{_CELL}.handover:Handover._finish", "target.snapshot == last", "True"),
        _story("target_cannot_record_the_last_snapshot"),
    ),
    _mutant(
        "handover-before-the-record",
        "the target forgets the last snapshot at a restart",
        rewrite(
            f"{_CELL}.replica:ReplicaRole.renew_lease",
            "receiver.recorded.message()",
            "record.snapshot.message()",
        ),
        _story("target_cannot_record_the_last_snapshot"),
    ),
    _mutant(
        "conversion-with-a-writer",
        "a conversion loses the last writes",
        rewrite(
            f"{_CELL}.local_copy:LocalCopy._convert_data", "parts.users.is_mounted(key)", "False"
        ),
        _story("conversion_move_and_drain"),
    ),
    _mutant(
        "snapshots-not-pruned",
        "snapshots fill the pool",
        rewrite(
            f"{_CELL}.snapshots:SnapshotSource.prune",
            "not retained.issuperset(self._existing)",
            "False",
        ),
        _story("replicas_are_full_and_slow"),
    ),
    _mutant(
        "offer-survives-a-resume",
        "an offer stays valid while the primary writes again",
        rewrite(f"{_RULES}.transitions:end_failover", 'replica.ClearField("offer")', "pass"),
        _story("primary_returns_after_an_offer"),
    ),
    _mutant(
        "plan_replication/row_revision",
        "the brain removes a replica that is needed now",
        rewrite(f"{_RULES}.planning:plan", ", command.row_revision", ""),
        f"{_FAILOVER_TESTS}test_a_plan_for_an_earlier_version_is_rejected",
    ),
    _mutant(
        "plan_replication/present",
        "a working primary is replaced",
        rewrite(f"{_RULES}.failover:start", "cell is None or folder.lost", "True"),
        f"{_FAILOVER_TESTS}test_a_present_primary_is_not_replaced",
    ),
    _mutant(
        "plan_replication/loss",
        "the BBS lets the brain exceed the maximum loss",
        rewrite(f"{_RULES}.failover:promote", "stage is not FailoverStage.READY or ", ""),
        f"{_FAILOVER_TESTS}test_an_operator_accepts_a_specific_loss",
    ),
    _mutant(
        "offer_promotion/attempt",
        "an offer from before the latest leases is accepted",
        rewrite(
            f"{_RULES}.failover:offer",
            "folder.replication.failover.attempt != command.attempt",
            "False",
        ),
        f"{_FAILOVER_TESTS}test_nothing_of_an_earlier_failover_applies",
    ),
    _mutant(
        "accept_volume_loss/waiting",
        "a loss is accepted without a failover",
        rewrite(f"{_RULES}.failover:accept_loss", "not is_failing_over(folder)", "False"),
        f"{_FAILOVER_TESTS}test_a_loss_cannot_be_accepted_in_advance",
    ),
    _mutant(
        "report_primary/row_revision",
        "a delayed handover loses later writes",
        rewrite(f"{_RULES}.primary:report", ", command.row_revision", ""),
        f"{_MOVE_TESTS}test_a_delayed_handover_does_not_finish_a_later_move",
    ),
    _mutant(
        "report_primary/cell",
        "a replaced primary changes the record",
        rewrite(f"{_RULES}.primary:report", "folder.cell_id != context.caller_id or ", ""),
        f"{_FAILOVER_TESTS}test_the_old_primary_cannot_resume_or_mount",
    ),
    _mutant(
        "report_primary/quiescing",
        "a move finishes while containers can start",
        rewrite(f"{_RULES}.primary:_hand_over", " or not state.quiescing", ""),
        f"{_MOVE_TESTS}test_a_move_blocks_containers_only_for_its_last_step",
    ),
    _mutant(
        "report_primary/claim",
        "an old primary claims a restored record",
        rewrite(f"{_RULES}.primary:_claim", "command.generation > state.generation", "True"),
        f"{_LIFECYCLE_TESTS}test_the_latest_generation_claims_a_restored_record",
    ),
    _mutant(
        "report_set_aside/row_revision",
        "a delayed report hides set-aside data",
        rewrite(
            f"{_RULES}.set_aside:report",
            "volume.provenance.revision != command.row_revision",
            "False",
        ),
        f"{_LIFECYCLE_TESTS}test_a_delayed_report_does_not_hide_set_aside_data",
    ),
    _mutant(
        "report_set_aside/cell",
        "a cell hides another cell's set-aside data",
        rewrite(f"{_RULES}.set_aside:report", " and known.cell_id == context.caller_id", ""),
        f"{_LIFECYCLE_TESTS}test_a_cell_changes_only_its_own_set_aside_data",
    ),
    _mutant(
        "discard_set_aside/id",
        "other data than the requested is deleted",
        rewrite(f"{_RULES}.set_aside:discard", "each.id == command.id", "True"),
        f"{_LIFECYCLE_TESTS}test_discarded_data_is_listed_until_its_cell_has_deleted_it",
    ),
    _mutant(
        "update_volume/size",
        "a volume becomes smaller than its data",
        rewrite(f"{_RULES}.options:_set_size", "is_replicated(volume)", "False"),
        f"{_MOVE_TESTS}test_a_volume_cannot_shrink_below_its_data",
    ),
    _mutant(
        "report_volume_backup/generation",
        "a backup of an earlier writer generation is recorded",
        rewrite(
            "raftbbs.core.resources.volume_refills:report_backup",
            "folder.replication.active",
            "False",
        ),
        f"{_LIFECYCLE_TESTS}test_a_backup_of_an_earlier_generation_is_rejected",
    ),
)
