"""A cluster rejects new LRPs before it runs out of virtual IPs."""

from diegod.models import limits
from diegod.models.errors import Reason
from diegod.raftbbs.core.lrps import virtual_addresses
from diegod.v1.lrp_pb2 import DesireLrpRequest, RemoveLrpRequest
from tests.unit.raftbbs.bbs import ANN, an_lrp, refused, running


async def desire(bbs, name, instances=1):
    reply = await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp(name, instances)), ANN)
    return reply.desired_lrp


async def test_only_new_lrps_are_rejected_at_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "LRPS_MAX", 2)
    async with running(tmp_path / "m1") as bbs:
        await desire(bbs, "a")
        await desire(bbs, "b")
        error = await refused(desire(bbs, "c"))
        assert (error.reason, error.retry_after_s) == (Reason.RESOURCE_EXHAUSTED, 0)
        assert "limit of 2 LRPs" in error.message
        assert (await desire(bbs, "a", instances=3)).instances == 3
        await bbs.lrps.remove(RemoveLrpRequest(process_guid="b"), ANN)
        assert (await desire(bbs, "c")).virtual_address


async def test_no_address_is_searched_for_when_all_are_taken(tmp_path, monkeypatch):
    """A store of an earlier release can have more LRPs than there are addresses."""
    monkeypatch.setattr(virtual_addresses, "BLOCKS", 1)
    async with running(tmp_path / "m1") as bbs:
        assert (await desire(bbs, "a")).virtual_address
        assert not (await desire(bbs, "b")).virtual_address
