"""Where the brain puts replicas, and when it moves a replicated volume."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES, REPLICATED_VOLUMES
from diegod.scheduler.core.convergence.replica_cells import replica_obstacles
from diegod.scheduler.core.rebalancing.moves import rebalancing, rebalancing_in_steps
from diegod.scheduler.core.steps import run_to_completion
from diegod.v1.record_pb2 import Cell, PlacementNeeds, Volume, VolumeUse
from tests.unit.scheduler.core.worlds import RULES, BrainWorld


def join(world, cell_id, zone="z1", memory_mb=1000, *, has_btrfs=True):
    capacity = {"memory_mb": memory_mb, "disk_mb": 99_999, "containers": 99}
    features = sorted(CELL_FEATURES | ({REPLICATED_VOLUMES} if has_btrfs else set()))
    cell = Cell(cell_id=cell_id, zone=zone, capacity=capacity, features=features)
    cell.rootfs_providers.append("preloaded:busybox")
    world.board.do(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell))


def report(world, step, name="data", index=0, **fields):
    revision = world.board.volume(name).provenance.revision
    command = c.ReportPrimary(name=name, index=index, row_revision=revision, step=step, **fields)
    world.board.do("cell/a", report_primary=command)


def add_database(world, name, instances=1, *, written=True):
    volume = Volume(name=name, domain="default", size_mb=9, replicas=2)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    for index in range(instances):
        use = c.UseVolume(name=name, index=index, work_domain="default", folder_id=f"{name}{index}")
        world.board.do("cell/a", use_volume=use)
        report(world, "ACTIVATE", name, index, generation=1)
    use = VolumeUse(volume=name, per_instance=True, written=written, domain="default")
    needs = PlacementNeeds(constraints=["cell != excluded"])
    world.actors.lrp(name, instances, volumes=[use], more_needs=needs)
    world.settle_in_time()


def replicas(world):
    world.settle()
    return [each.cell_id for each in world.board.volume("data").folders[0].replication.replicas]


def targets(world, name="data"):
    world.settle()
    return [each.moving_to for each in world.board.volume(name).folders]


def control(world, verb):
    world.board.do("user/alice", control_cell=c.ControlCell(cell_id="a", verb=verb))


@pytest.fixture
def world():
    world = BrainWorld()
    join(world, "a")
    add_database(world, "data")
    return world


def test_a_replica_goes_where_its_instance_can_run_and_to_another_zone(world):
    join(world, "excluded")
    join(world, "plain", has_btrfs=False)
    assert replicas(world) == []
    join(world, "b")
    join(world, "c", "z2", memory_mb=1)
    join(world, "d", "z2")
    assert replicas(world) == ["d"]


def test_a_failing_replica_stays_until_its_replacement_is_current(world):
    join(world, "b")
    join(world, "c")
    assert replicas(world) == ["b"]
    report(world, "REPLICAS", replicas=[{"cell_id": "b", "state": "LAGGING", "problem": "full"}])
    assert replicas(world) == ["b", "c"]
    report(world, "REPLICAS", replicas=[{"cell_id": "c", "state": "CURRENT"}])
    assert replicas(world) == ["c"]


def test_old_primary_cell_does_not_get_the_instance_back_after_a_failover(world):
    join(world, "b")
    assert replicas(world) == ["b"]
    report(world, "REPLICAS", replicas=[{"cell_id": "b", "state": "CURRENT"}])
    world.actors.lose("a")
    world.settle()
    attempt = world.board.volume("data").folders[0].replication.failover.attempt
    offer = c.OfferPromotion(name="data", attempt=attempt, offer={"snapshot": {"generation": 1}})
    world.board.do("cell/b", offer_promotion=offer)
    world.converge()
    join(world, "a")
    world.settle()
    assert world.states("data") == ["0 RUNNING b"]


def test_brain_reports_why_the_cell_of_a_replica_could_not_run_the_instance(world):
    def obstacle():
        world.settle()
        found = replica_obstacles(world.snapshot(), world.board.volume("data"), 0.0)
        return found.get(("data0", "b"), "")

    join(world, "b", memory_mb=1)
    assert "no room" in obstacle()
    join(world, "b")
    assert obstacle() == ""
    world.board.do("user/alice", control_cell=c.ControlCell(cell_id="b", verb="CORDON"))
    assert obstacle() == "is cordoned"


def test_promoted_volume_moves_again_if_its_instance_cannot_run_there(world):
    join(world, "b")
    assert replicas(world) == ["b"]
    report(world, "REPLICAS", replicas=[{"cell_id": "b", "state": "CURRENT"}])
    world.board.do("user/alice", control_cell=c.ControlCell(cell_id="b", verb="CORDON"))
    world.actors.lose("a")
    world.settle()
    attempt = world.board.volume("data").folders[0].replication.failover.attempt
    offer = c.OfferPromotion(name="data", attempt=attempt, offer={"snapshot": {"generation": 1}})
    world.board.do("cell/b", offer_promotion=offer)
    world.settle_in_time()
    assert targets(world) == [""]
    join(world, "c")
    assert targets(world) == ["c"]


def test_a_cordon_moves_no_volume_whose_instance_runs(world):
    join(world, "b")
    control(world, "CORDON")
    assert targets(world) == [""]


def test_unreplicated_volume_move_stops_the_instance_and_is_undone_if_stuck(world):
    join(world, "b")
    volume = Volume(name="plain", domain="default", size_mb=9, cell_id="a")
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    use = c.UseVolume(name="plain", work_domain="default", folder_id="f")
    world.board.do("cell/a", use_volume=use)
    world.actors.lrp("plain", 1, volumes=[VolumeUse(volume="plain", domain="default")])
    world.settle_in_time()
    move = c.MoveVolume(name="plain", cell_id="b", stop_instances=True)
    world.board.do("user/alice", move_volume=move)
    world.settle_in_time()
    assert world.instance("plain", 0).cell_id == ""
    world.actors.lose("b")
    assert targets(world, "plain") == ["b"]
    world.wait(121)
    world.settle_in_time()
    assert (targets(world, "plain"), world.states("plain")) == ([""], ["0 RUNNING a"])


def test_new_replicated_volume_needs_a_cell_with_btrfs(world):
    join(world, "plain", has_btrfs=False)
    control(world, "CORDON")
    volume = Volume(name="new", domain="default", size_mb=9, replicas=2)
    world.board.do("user/alice", create_volume=c.CreateVolume(volume=volume))
    world.actors.lrp("new", 1, volumes=[VolumeUse(volume="new", domain="default")])
    world.settle()
    assert "cannot store replicated volumes" in world.instance("new", 0).placement_error


def test_instance_that_mounts_two_replicated_volumes_is_not_placed(world):
    add_database(world, "wal")
    uses = [VolumeUse(volume=name, domain="default") for name in ("data", "wal")]
    world.actors.lrp("both", 1, volumes=uses)
    world.settle()
    assert "cannot be mounted together" in world.instance("both", 0).placement_error


def test_a_drain_moves_one_directory_at_a_time_and_can_be_cancelled(world):
    add_database(world, "pair", 2)
    join(world, "b", memory_mb=1)
    control(world, "DRAIN")
    assert targets(world, "pair") == ["", ""]
    join(world, "c")
    assert targets(world, "pair") == ["c", ""]
    assert world.states("pair") == ["0 RUNNING a", "1 RUNNING a"]
    control(world, "UNCORDON")
    assert targets(world, "pair") == ["", ""]


@pytest.mark.parametrize("written", [True, False])
def test_instance_stops_for_the_final_sync_of_a_move_and_restarts_on_the_new_cell(world, written):
    add_database(world, "files", written=written)
    join(world, "b")
    world.board.do("user/alice", move_volume=c.MoveVolume(name="files", cell_id="b"))
    report(world, "QUIESCE", "files")
    world.settle()
    assert world.states("files") == ["0 UNCLAIMED"]
    report(world, "HAND_OVER", "files", snapshot={"generation": 1, "sequence": 1})
    world.settle()
    assert world.states("files") == ["0 RUNNING b"]


def test_only_a_manual_rebalance_moves_a_volume(world):
    add_database(world, "other")
    join(world, "b")
    [move] = rebalancing(world.snapshot(), RULES, world.board.now).moves
    assert (move.volume, move.to_cell_id) == (move.process_guid, "b")
    assert not run_to_completion(
        rebalancing_in_steps(world.snapshot(), RULES, world.board.now)
    ).moves


def test_a_rebalance_prefers_instances_without_data(world):
    world.actors.lrp("web", 1)
    world.settle_in_time()
    join(world, "b")
    [move] = rebalancing(world.snapshot(), RULES, world.board.now).moves
    assert (move.process_guid, move.volume) == ("web", "")
