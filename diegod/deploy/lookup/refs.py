"""Resolves a reference: a name, NAME/INDEX, or a prefix of a name.

A read-only command accepts any unique prefix. A command that changes something needs the full
name: after `backup` is removed, that name must not match `backup-offsite`. Only a generated guid
may be shortened there, because no other record can ever have had the shortened name.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line

T = TypeVar("T")

#: Generated guids: an optional chosen prefix, followed by random characters.
_MADE = re.compile(
    r"(task-)[0-9a-f]{12}|(.+-dispatched-)[0-9a-f]{6,}|(.+-rerun-)[0-9a-f]{6}"
    r"|()[0-9a-f]{32}|()[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
)
#: Two guids are very unlikely to share this many random characters.
_LETTERS_MIN = 6
_SHOWN_MAX = 5


async def by_ref(
    ref: str,
    get: Callable[[str], Awaitable[T]],
    names: Callable[[], Awaitable[Iterable[str]]],
    kind: str,
    command: str = "",
) -> T:
    """Resolve a reference. `command` is the command that will change the record, or ""."""
    try:
        return await get(ref)
    except DomainError as error:
        if error.reason is not Reason.RESOURCE_NOT_FOUND:
            raise
    known = await names()
    return await get(named(ref, known, kind, command) if command else chosen(ref, known, kind))


def chosen(ref: str, guids: Iterable[str], kind: str) -> str:
    """Return the only matching guid. Raises DeployError: not found (3), or ambiguous (2)."""
    known = sorted(set(guids))
    if ref in known:
        return ref
    matches = _beginning_with(ref, known)
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f'"{one_line(ref)}" matches {len(matches)} {kind}s: {_some(matches)}',
        )
    raise DeployError(Reason.RESOURCE_NOT_FOUND, not_found(ref, known, kind))


def named(ref: str, guids: Iterable[str], kind: str, command: str) -> str:
    """Return the full name, which only a generated guid may abbreviate. Raises DeployError.

    The suggested command contains no real name, so that pasting it cannot change the wrong record.
    """
    known = sorted(set(guids))
    if ref in known:
        return ref
    matches = _beginning_with(ref, known)
    if len(matches) == 1 and _is_enough_of(ref, matches[0]):
        return matches[0]
    if not matches:
        raise DeployError(Reason.RESOURCE_NOT_FOUND, not_found(ref, known, kind))
    raise DeployError(
        Reason.RESOURCE_NOT_FOUND,
        f'{kind} "{one_line(ref)}" not found (similar: {_some(matches)}). '
        f"{command} needs the full name",
    )


def _is_enough_of(ref: str, guid: str) -> bool:
    """Whether a prefix includes enough of a guid's random characters to identify it."""
    made = _MADE.fullmatch(guid)
    return made is not None and len(ref) - len(made[made.lastindex or 0]) >= _LETTERS_MIN


def _beginning_with(ref: str, known: Sequence[str]) -> list[str]:
    return [guid for guid in known if ref and guid.startswith(ref)]


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:_SHOWN_MAX]) + (", …" if len(names) > _SHOWN_MAX else "")


def not_found(ref: str, known: Iterable[str], kind: str) -> str:
    near = closest(ref, known)
    hint = f" Did you mean {near}?" if near else ""
    return f'{kind} "{one_line(ref)}" not found.{hint}'


_INDEX_DIGITS_MAX = 9


def split_instance(ref: str) -> tuple[str, int | None]:
    """Split `web/0` into its LRP and index. A bare `web` has no index."""
    process, slash, index = ref.partition("/")
    if not slash:
        return ref, None
    if not index.isdigit() or len(index) > _INDEX_DIGITS_MAX:
        raise DeployError(
            Reason.INVALID_REQUEST, f'"{one_line(ref)}" is neither NAME nor NAME/INDEX'
        )
    return process, int(index)
