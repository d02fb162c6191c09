"""A new cluster raises its format step by step, and clients may already be writing."""

from diegod.internal.v1.command_pb2 import Command, SaveAuthority, StoredAuthority
from diegod.models.errors import Reason
from diegod.v1.machine_pb2 import KeepAuthorityRequest
from tests.unit.raftbbs.bbs import ANN, just_elected, refused


async def test_a_command_that_comes_before_its_format_can_be_retried(tmp_path):
    authority = StoredAuthority(certificate=b"c", key=b"k")
    command = Command(save_authority=SaveAuthority(authority=authority))
    async with just_elected(tmp_path / "m1") as bbs:
        early = await refused(bbs.access.write(ANN, KeepAuthorityRequest(), command))
        assert early.reason is Reason.UNAVAILABLE, early.message
        await bbs.in_latest_format()
        assert (await bbs.access.write(ANN, KeepAuthorityRequest(), command)).revision
