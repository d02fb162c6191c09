"""Removes a machine from the cluster: first its member, then its certificates, then its cell."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.cli.machine.token import state_of
from diegod.cli.record.cell_volumes import volume_warnings
from diegod.cli.remote.addresses import forget
from diegod.cli.terminal.asking import is_agreed
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, CliError
from diegod.cli.terminal.session import Session
from diegod.models.validation.secret_rules import MESH
from diegod.v1.cell_pb2 import CellStatus, ControlCellRequest
from diegod.v1.machine_pb2 import MachineToken
from diegod.v1.record_pb2 import Cell

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod machine rm"
#: The cell becomes missing when its lease, which is no longer renewed, expires.
_MISSING_WITHIN_S = 60.0
_LOOK_EVERY_S = 0.5


async def put_out(session: Session, client: "Client", name: str, *, yes: bool) -> int:
    status = await client.bbs_status()
    is_member = name in [each.member_id for each in status.members]
    cell = await _cell(client, name)
    tokens = [each for each in await client.machines.tokens() if name in each.node_ids]
    if not (is_member or cell or tokens or yes):
        raise CliError(
            f'no cell or member named "{name}" was found. To revoke its certificates anyway, use '
            "-y",
            NOT_FOUND,
        )
    for warning in volume_warnings(await client.volumes.list(), name, session.clock.wall()):
        session.say(warning)
    if not is_agreed(_question(name, is_member, cell), yes=yes):
        session.say("nothing was removed")
        return FAILED
    if is_member:
        if status.leader_id == name:
            session.say(f"transferred leadership from {name} to {await client.members.transfer()}")
        await client.members.remove(name)
        session.say(f"member {name} removed")
    await client.machines.remove(name, _CAUSE)
    if any(each.name == name for each in await client.secrets.list(domain=MESH)):
        await client.secrets.remove(name, domain=MESH, cause=_CAUSE)  # its WireGuard key
    await forget(session, client, name)
    if cell is not None:
        await _remove_cell(session, client, name)
    session.say(
        f"machine {name} removed. Its certificates are revoked, which takes effect within a minute"
    )
    if is_member:
        session.say(
            "if it was stolen, replace the CA key that it has: diegod ca rotate --emergency"
        )
    _tell_tokens(session, tokens)
    return 0


def _question(name: str, is_member: bool, cell: CellStatus | None) -> str:
    if cell is None:
        known = "a BBS member" if is_member else "neither a cell nor a BBS member"
        return f"{name} is {known}. Remove it and revoke its certificates?"
    lost = f"{cell.tasks} tasks will fail and {cell.instances} instances will be replaced"
    return f"Remove {name} ({lost}; containers on the machine keep running until you stop them)?"


async def _cell(client: "Client", name: str) -> CellStatus | None:
    return next((each for each in await client.cells.list() if each.cell.cell_id == name), None)


async def _remove_cell(session: Session, client: "Client", name: str) -> None:
    give_up = session.clock.monotonic() + _MISSING_WITHIN_S
    while (cell := await _cell(client, name)) is not None:
        if cell.cell.state == Cell.MISSING:
            await client.cells.control(name, ControlCellRequest.REMOVE, cause=_CAUSE)
            session.say(f"cell {name} removed")
            return
        if session.clock.monotonic() > give_up:
            raise CliError(
                f"{name} was removed, but its cell is still marked as present. Once it is "
                f"missing, run: diegod cell rm {name}",
                FAILED,
            )
        await asyncio.sleep(_LOOK_EVERY_S)


def _tell_tokens(session: Session, tokens: Sequence[MachineToken]) -> None:
    """Warn about tokens with which the machine could join again."""
    for token in tokens:
        if state_of(token, session.clock.wall()) == "valid":
            session.say(
                "the machine may still have a valid join token. To revoke it: diegod token "
                f"revoke {token.token_id}"
            )
