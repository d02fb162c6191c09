"""A cell fetches the cluster's registry logins from the BBS."""

import pytest

from diegod.cellruntime.images.logins import Login
from diegod.cellruntime.images.refusals import ImageAttemptError
from diegod.internal.v1.ring_pb2 import ReadLoginReply
from diegod.models.errors import DomainError, Reason
from diegod.node.cell_parts.images import logins_of


class Bbs:
    def __init__(self, answer):
        self.answer = answer

    async def read_login(self, host):
        if isinstance(self.answer, DomainError):
            raise self.answer
        return self.answer


@pytest.mark.parametrize(
    ("answer", "login"),
    [
        (ReadLoginReply(user="ann", password="hush"), Login("ann", "hush")),
        (ReadLoginReply(), None),
    ],
)
async def test_the_current_login_is_fetched_from_the_bbs(answer, login):
    assert await logins_of(Bbs(answer))("ghcr.io") == login


async def test_an_unavailable_bbs_does_not_cause_an_anonymous_pull():
    """The registry would deny an anonymous pull, and that error would be misleading."""
    logins = logins_of(Bbs(DomainError(Reason.UNAVAILABLE, "no leader")))
    with pytest.raises(ImageAttemptError, match=r"registry login for .+: no leader") as caught:
        await logins("ghcr.io")
    assert caught.value.is_transient
