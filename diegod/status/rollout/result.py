"""The result of a wait."""

from dataclasses import dataclass

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason


@dataclass(frozen=True)
class WaitResult:
    failure: Reason | None
    message: str
    runs: bool = False  # all instances are running, so there are logs to point to

    def check(self) -> None:
        if self.failure:
            raise DeployError(self.failure, self.message)
