"""Rejects callers from removed machines, even though their certificates are still valid.

BBS members read the list of removed machines from the state. Brains and cells poll them for it.
A forwarded call names the user's certificate, so that the leader can check its revocation.
"""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

from diegod.models.errors import DomainError, Reason
from diegod.rpc.headers import CALLER_CERTIFICATE
from diegod.security.identity import Principal, Role
from diegod.v1.machine_pb2 import RemovedMachine

_NO_MACHINE = (Role.USER, Role.JOIN)


def refuse_removed(caller: Principal, removed: RemovedMachine | None) -> None:
    """Raise DomainError if the caller's machine was removed.

    Certificates that were issued after the removal are valid.
    """
    if removed is None or caller.role in _NO_MACHINE or caller.issued_s > since_s(removed):
        return
    raise DomainError(
        Reason.MACHINE_REMOVED,
        f"{caller} was removed from this cluster. To rejoin, run diegod token create on a cluster "
        "machine, then diegod join on the removed machine",
    )


def since_s(removed: RemovedMachine) -> float:
    return removed.since.ToNanoseconds() / 1e9


def forwarded_caller(caller: Principal) -> str:
    """Return the `caller` argument with which a dialer forwards this user's call."""
    if not caller.certificate_id:
        return caller.uri
    return f"{caller.uri} {caller.certificate_id} {caller.issued_s:.0f} {caller.expires_s:.0f}"


def with_forwarded_certificate(
    caller: Principal, headers: Iterable[tuple[str, str | bytes]]
) -> Principal:
    """Add the forwarded certificate's details to the caller."""
    if not (value := dict(headers).get(CALLER_CERTIFICATE)):
        return caller
    try:
        id_, issued_s, expires_s = str(value).split()
        return replace(caller, certificate_id=id_, issued_s=int(issued_s), expires_s=int(expires_s))
    except ValueError:
        raise DomainError(Reason.UNAUTHENTICATED, f"{CALLER_CERTIFICATE} is malformed") from None


@dataclass(frozen=True)
class _Stream:
    caller: Principal
    carried_by: "asyncio.Task[Any]"


class CallerRules:
    def __init__(self) -> None:
        #: Whether the cluster has users. If so, only members know their permissions.
        self.has_users = True
        self._removed: dict[str, RemovedMachine] = {}
        self._streams: dict[int, _Stream] = {}
        self._ended: dict[int, DomainError] = {}

    def know(self, removed: Iterable[RemovedMachine], has_users: bool) -> None:
        """Update the list of removed machines, and cancel their streams."""
        self.has_users = has_users
        self._removed = {each.node_id: each for each in removed}
        for number, stream in self._streams.items():
            try:
                self.require(stream.caller)
            except DomainError as error:
                if number not in self._ended:
                    self._ended[number] = error
                    stream.carried_by.cancel()

    def require(self, caller: Principal) -> None:
        """Raise DomainError if the caller's machine was removed."""
        refuse_removed(caller, self._removed.get(caller.id))

    def is_revoked(self, caller: Principal) -> bool:
        try:
            self.require(caller)
        except DomainError:
            return True
        return False

    @contextmanager
    def stream(self, caller: Principal) -> Iterator[None]:
        """Cancel the enclosed stream if its caller is removed, since a stream can last for weeks.

        Use this in the task that serves the stream.
        """
        task = asyncio.current_task()
        assert task is not None
        number = id(task)
        self._streams[number] = _Stream(caller, task)
        try:
            yield
        except asyncio.CancelledError:
            if (error := self._ended.get(number)) is None:
                raise
            task.uncancel()
            raise error from None
        finally:
            self._streams.pop(number, None)
            self._ended.pop(number, None)
