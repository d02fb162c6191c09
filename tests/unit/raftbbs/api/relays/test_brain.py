"""BrainService on a member forwards requests to the active brain."""

from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1.command_pb2 import AcquireLock
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.relays.brain import EXPLAIN, BrainRelay
from diegod.rpc.methods.declaration import Method
from diegod.v1.brain_pb2 import ExplainReply, ExplainRequest
from diegod.v1.record_pb2 import BrainSettings
from tests.unit.raftbbs.bbs import ANN, BRAIN, running


class ScriptedBrain:
    """A dialer with one brain behind it."""

    def __init__(self, answer: ExplainReply | DomainError) -> None:
        self.answer = answer
        self.asked: list[tuple[str, str, Any]] = []

    async def call(self, address: str, method: Method, request: Any, timeout_s: float) -> Any:
        self.asked.append((address, method.name, request))
        if isinstance(self.answer, DomainError):
            raise self.answer
        return self.answer


async def test_the_brain_is_queried_at_the_members_revision(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        settings = BrainSettings(address="b1:9016")
        locked = await bbs.done(BRAIN, acquire_lock=AcquireLock(name="brain", brain=settings))
        brain = ScriptedBrain(ExplainReply(reason="it runs"))
        reply = await BrainRelay(bbs.handle, brain).explain(ExplainRequest(task_guid="t"), ANN)
        assert reply.reason == "it runs"
        [(address, name, asked)] = brain.asked
        assert (address, name) == ("b1:9016", EXPLAIN)
        assert asked == ExplainRequest(task_guid="t", at_revision=locked.revision)


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        (None, "no brain is active"),
        (BrainSettings(strategy="spread"), "no brain is active"),
        (
            BrainSettings(address="b1:9016"),
            "the request to brain/b1 failed: no answer from b1:9016",
        ),
    ],
)
async def test_an_unreachable_brain_is_a_non_retryable_error(
    settings: BrainSettings | None, said: str, tmp_path: Path
) -> None:
    async with running(tmp_path / "m1") as bbs:
        if settings is not None:
            await bbs.done(BRAIN, acquire_lock=AcquireLock(name="brain", brain=settings))
        brain = ScriptedBrain(DomainError(Reason.UNAVAILABLE, "no answer from b1:9016"))
        with pytest.raises(DomainError) as refusal:
            await BrainRelay(bbs.handle, brain).explain(ExplainRequest(), ANN)
        assert refusal.value.reason is Reason.INVALID_STATE_TRANSITION
        assert refusal.value.message.startswith(said)
