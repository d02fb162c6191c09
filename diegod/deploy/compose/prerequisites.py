"""The grants and external volumes that a project lacks, and that `up` offers to add."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.grants import MissingGrants
from diegod.deploy.compose.storage.volume_steps import create_volumes
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.settings.keys import GRANTS
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeVolume

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class Prerequisites:
    project: ComposeProject
    grants: MissingGrants
    volumes: Sequence[ComposeVolume]
    cli: str

    def obstacles(self) -> list[str]:
        """Return what is missing, with the commands that add it."""
        volumes = (
            f"{each.place} the external volume {each.name} does not exist. Create it: "
            f"{self.cli} volume create {each.name} -d {self.project.name}"
            for each in self.volumes
        )
        return [*volumes, *self.grants.lines]

    def offer(self) -> list[str]:
        grants = (
            f"access to the host of {', '.join(each.cell_ids)}: {' '.join(map(str, each.grants))}"
            for each in self.grants.wanted
        )
        return [*grants, *(f"the external volume {each.name}, empty" for each in self.volumes)]

    async def add(self, caller: Caller, client: "Client", cause: str) -> None:
        """Add the prerequisites. The grants come first, because only an admin may add them."""
        for each in self.grants.wanted:
            values, cell_ids = [*map(str, each.grants)], each.cell_ids
            try:
                await client.settings.set(
                    GRANTS, values, domain=each.domain, cell_ids=cell_ids, cause=cause
                )
            except DomainError as error:
                if error.reason is not Reason.PERMISSION_DENIED:
                    raise
                raise DeployError(error.reason, error.message, self.obstacles()) from None
            caller.note(f"granted on {', '.join(cell_ids)}: {' '.join(values)}")
        await create_volumes(caller, client, self.project, self.volumes, cause)
