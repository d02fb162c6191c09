"""Backup operations during a change of leader."""

import pytest

from diegod.client.backups import OffsiteBackups
from diegod.models.errors import DomainError, Reason
from diegod.v1.backup_pb2 import BackupDestination, BackupProgress


class FailingCluster:
    """Each stream reports one step, and then fails with the next reason."""

    def __init__(self, *reasons):
        self.reasons = list(reasons)

    async def stream(self, name, request):
        yield BackupProgress(text="a step")
        if self.reasons:
            raise DomainError(self.reasons.pop(0), "it failed")


async def set_up(*reasons):
    backups = OffsiteBackups(FailingCluster(*reasons), 1.0)
    return len([each async for each in backups.set_up(BackupDestination())])


async def test_an_operation_starts_again_after_a_change_of_leader():
    assert await set_up(Reason.NOT_LEADER, Reason.UNKNOWN_OUTCOME) == 3


@pytest.mark.parametrize("reasons", [[Reason.PERMISSION_DENIED], [Reason.NOT_LEADER] * 3])
async def test_other_and_repeated_errors_are_reported(reasons):
    with pytest.raises(DomainError):
        await set_up(*reasons)
