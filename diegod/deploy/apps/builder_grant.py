"""Offers an admin the grant with which a cell builds a domain's Dockerfiles."""

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from diegod.deploy.apps.dockerfile import builder_obstacle, marked_cells
from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.settings.grants import BUILDER
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.table import set_command

if TYPE_CHECKING:
    from diegod.client import Client


class GrantConsent(NamedTuple):
    """How the user answers the offer. Without `ask`, --grant has accepted it."""

    ask: Callable[[str], bool] | None = None


class NoBuilderError(DeployError):
    """A deployment from Git has a Dockerfile, and no cell that may build it."""


async def offer_builder(
    caller: Caller, client: "Client", domain: str, consent: GrantConsent | None
) -> bool:
    """Return whether it has added the grant. Nothing is offered if a cell already has it."""
    if consent is None or await marked_cells(client, domain):
        return False
    if not (cell_id := await _best_cell(client)):
        return False
    if consent.ask is not None:
        users = await client.users.list()
        if any(x.name == client.connection.user and x.role != x.ADMIN for x in users):
            return False
        if not consent.ask(
            f"No cell builds Dockerfiles for domain {domain}. The grant `builder` lets the domain "
            f"run containers with SYS_ADMIN in a user namespace.\nAdd it on {cell_id}?"
        ):
            return False
    await client.settings.set(
        GRANTS, [str(BUILDER)], domain=domain, cell_ids=[cell_id], cause="a Dockerfile needs it"
    )
    caller.note(f"granted on {cell_id}: {BUILDER}")
    return True


async def require_builder(client: "Client", domain: str) -> None:
    cells = await marked_cells(client, domain)
    if all(map(builder_obstacle, cells)):
        command = set_command(GRANTS, domain, [await _best_cell(client) or "CELL"], [BUILDER])
        raise NoBuilderError(
            Reason.FAILED,
            f"domain {domain} has no available builder cell for the Dockerfile. An admin can run: "
            f"{command}",
            [f"the builder cell {each.cell_id} {builder_obstacle(each)}" for each in cells],
        )


async def _best_cell(client: "Client") -> str:
    cells = [each.cell for each in await client.cells.list() if not builder_obstacle(each.cell)]
    cells.sort(key=lambda each: (bool(each.placement_tags), -each.capacity.memory_mb))
    return cells[0].cell_id if cells else ""
