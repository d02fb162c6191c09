"""A database's notable sessions: its longest transaction, and what blocks what. Pure."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from diegod.contracts.database import DatabaseEngine
from diegod.models.hints.printable import one_line
from diegod.models.quantities import age
from diegod.v1.database_pb2 import SessionReport


@dataclass(frozen=True)
class DatabaseSession:
    """A connection that has the longest transaction, waits for a lock, or blocks."""

    pid: int
    role: str
    application: str
    state: str  # such as active, or idle in transaction
    transaction_s: int  # the age of its transaction
    waiting_s: int  # how long it has waited for a lock
    blocked_by: tuple[int, ...]  # the sessions that have that lock, or wait for it ahead of it
    query: str | None = None  # its current or last statement. Only operators get it, on demand
    #: With these, `db shell` closes it. Empty: the engine does not specify them.
    termination_arguments: tuple[str, ...] = ()


def session_of(
    report: SessionReport, engine: DatabaseEngine | None, query: str | None = None
) -> DatabaseSession:
    arguments = engine.termination_arguments if engine else ()
    return DatabaseSession(
        pid=report.pid,
        role=report.role,
        application=report.application,
        state=report.state,
        transaction_s=report.transaction_s,
        waiting_s=report.waiting_s,
        blocked_by=tuple(report.blocked_by),
        query=query,
        termination_arguments=tuple(x.replace("{pid}", str(report.pid)) for x in arguments),
    )


def session_text(session: DatabaseSession) -> str:
    """Describe a session, without its query."""
    transaction = f"transaction of {age(session.transaction_s)}" if session.transaction_s else ""
    facts = filter(None, (session.role, session.application, session.state, transaction))
    return one_line(f"session {session.pid} ({', '.join(facts)})")


def root_blockers(sessions: Sequence[DatabaseSession]) -> list[DatabaseSession]:
    """Return the sessions that block others, and do not wait themselves."""
    blocking = {pid for each in sessions for pid in each.blocked_by}
    return [each for each in sessions if each.pid in blocking and not each.blocked_by]


def wait_texts(sessions: Sequence[DatabaseSession]) -> Iterator[str]:
    """Describe each wait for a lock, starting with the longest."""
    for each in sorted(sessions, key=lambda each: -each.waiting_s):
        if blockers := " and ".join(map(str, each.blocked_by)):
            yield f"{session_text(each)} has waited {age(each.waiting_s)} for session {blockers}"


def termination_hint(shell_command: str, session: DatabaseSession) -> str:
    arguments = shlex.join(session.termination_arguments)
    return arguments and f"To terminate it: {shell_command} -- {arguments}"
