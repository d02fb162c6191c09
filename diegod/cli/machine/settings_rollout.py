"""Waits until the machines have applied a cluster-wide setting, and reports those that have not."""

import asyncio
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.client.problems import read_problems
from diegod.config.cluster_keys import MESH, cluster_key
from diegod.models.network.encryption import AUTO, OFFERED, WIREGUARD, WIREGUARD_BLOCKED
from diegod.v1.record_pb2 import NetworkNode
from diegod.v1.setting_pb2 import RoleSettings
from diegod.views.handshakes import await_handshakes
from diegod.views.problems import problem_line

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 0.3
#: A new leader has the reports of all running roles after this time.
_REPORT_S = 8.0
_NAMES_MAX = 10
_CAUSE = "diegod config set"


async def wait_until_applied(session: Session, client: "Client", key: str, wait_s: float) -> None:
    """Wait for the running machines. Raise CliError if one cannot apply the value in time."""
    declared = cluster_key(key)
    if declared is None or not wait_s:
        return
    start = session.clock.monotonic()
    while True:
        everyone = await session.patient(client).settings.rollout()
        roles = [each for each in everyone if each.role in declared.scope.roles]
        states, waited_s = {each.state for each in roles}, session.clock.monotonic() - start
        expects_report = (not roles or RoleSettings.NO_REPORT in states) and waited_s < _REPORT_S
        if waited_s >= wait_s or not (expects_report or RoleSettings.PENDING in states):
            break
        await asyncio.sleep(_POLL_S)
    _report(session, key, roles)


async def offer_mesh_first(session: Session, client: "Client", mesh: str, wait_s: float) -> None:
    """Set the mesh to "offered" before switching it on or off.

    Machines with "off" and with "wireguard" cannot reach each other. "offered" reaches both. On a
    private network, "auto" is like "off".
    """
    nodes = [each for each in (await client.network()).nodes if not each.HasField("removed_at")]
    stored = [value for row in await client.settings.list(MESH) for value in row.values]
    is_unchanged = stored == [f'"{mesh}"'] or (mesh == AUTO and not stored)
    has_opposite = any((each.mesh == NetworkNode.REQUIRED) != (mesh == WIREGUARD) for each in nodes)
    if not wait_s or is_unchanged or mesh == OFFERED or not has_opposite:
        return
    if mesh == WIREGUARD:  # with "offered", these machines would send plain text
        found = (x for x in (await read_problems(client)).problems if x.kind == WIREGUARD_BLOCKED)
        _require_none("is unchanged", [*map(problem_line, found)])
    session.say(f'{MESH}: set to "offered" first, so that the machines stay connected')
    await client.settings.set(MESH, [OFFERED], cause=_CAUSE)
    try:
        await wait_until_applied(session, client, MESH, wait_s)
        missing = await await_handshakes(session.patient(client), session.clock, wait_s)
        problems = missing if mesh == WIREGUARD else []
    except CliError as error:
        problems = [*error.details]
    if problems and stored in ([], [f'"{AUTO}"']):  # "offered" would not protect a new machine
        await client.settings.unset(MESH, cause=_CAUSE)
        _require_none(f'remains "{AUTO}"', problems)
    _require_none(f'remains "{OFFERED}"', problems)


def _require_none(state: str, problems: Sequence[str]) -> None:
    if problems:
        message = f"{MESH} {state}. Fix these machines, and repeat the command"
        raise CliError(message, FAILED, problems)


def _report(session: Session, key: str, roles: Sequence[RoleSettings]) -> None:
    failures: dict[str, set[str]] = {}
    for each in roles:
        if each.state == RoleSettings.PENDING:
            why = f"the {each.role} has not applied it yet. Check diegod status"
            failures.setdefault(why, set()).add(each.node_id)
        elif key in each.problems:
            failures.setdefault(each.problems[key], set()).add(each.node_id)
    silent = {each.node_id for each in roles if each.state == RoleSettings.NO_REPORT}
    overriding = {each.node_id for each in roles if key in each.overridden}
    if applied := {each.node_id for each in roles}.difference(
        silent, overriding, *failures.values()
    ):
        session.say(f"applied on {_listed(applied)}")
    if overriding:
        session.say(f"overridden on {_listed(overriding)}: a machine's own settings take priority")
    if silent:
        session.say(
            f"no report from {_listed(silent)}: a machine that is offline applies the change "
            "when it returns"
        )
    if failures:
        lines = [f"{_listed(names)}: {why}" for why, names in failures.items()]
        raise CliError(
            f"the change to {key} is stored, but not in effect everywhere", FAILED, lines
        )


def _listed(names: Iterable[str]) -> str:
    ordered = sorted(names)
    more = f" and {len(ordered) - _NAMES_MAX} more" if len(ordered) > _NAMES_MAX else ""
    return ", ".join(ordered[:_NAMES_MAX]) + more
