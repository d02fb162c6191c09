"""Rejects the nodes that are too old for this release (`models.cluster.oldest_release`).

Such a node logs the rejection quietly, if at all, so the member also reports an alarm.
"""

import math
from collections.abc import Callable

from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.models.cluster import oldest_release
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.oldest_release import INSTALL_FIRST, TOO_OLD
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.member import Member
from diegod.security.identity import Principal
from diegod.v1.cluster_pb2 import Alarm

#: A rejected node retries at least every 30 s.
ALARM_TTL_S = 45.0


class OldNodes:
    def __init__(self, member: Member, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._expiries: dict[tuple[str, str], float] = {}  # by role and id
        member.alarm_sources.append(self._alarms)

    def note(self, node: Principal, *, is_old: bool) -> None:
        """Start, extend or end the alarm about a node."""
        if is_old:
            self._expiries[node.role, node.id] = self._monotonic() + ALARM_TTL_S
        else:
            self._expiries.pop((node.role, node.id), None)

    def is_noted(self, node: Principal) -> bool:
        return self._expiries.get((node.role, node.id), -math.inf) > self._monotonic()

    def require_supported(self, node: Principal, *, is_old: bool) -> None:
        """Raise DomainError for an old node, and report it."""
        if is_old:
            self.note(node, is_old=True)
            raise DomainError(Reason.INVALID_REQUEST, _advice(node))

    def rejection(self, command: Command, caller: Principal) -> Outcome | None:
        """Return the rejection if the command registers an old cell or activates an old brain."""
        if command.HasField("register_cell"):
            is_old = oldest_release.is_old_cell(command.register_cell.cell)
        elif command.acquire_lock.name == BRAIN_LOCK:
            is_old = oldest_release.is_old_brain(command.acquire_lock.brain)
        else:
            return None
        self.note(caller, is_old=is_old)
        return Outcome(reason=Reason.INVALID_REQUEST, message=_advice(caller)) if is_old else None

    def _alarms(self) -> list[Alarm]:
        now = self._monotonic()
        self._expiries = {node: at for node, at in self._expiries.items() if at > now}
        return [
            Alarm(
                kind="release",
                about=f"{role}/{node_id}",
                what=f"{role} {node_id} {TOO_OLD}",
                fix=INSTALL_FIRST,
                is_host_fault=True,
            )
            for role, node_id in sorted(self._expiries)
        ]


def _advice(node: Principal) -> str:
    return f"{node.role} {node.id} {TOO_OLD}: {INSTALL_FIRST}"
