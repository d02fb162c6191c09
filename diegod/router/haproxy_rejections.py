"""Finds the routes and certificates that HAProxy rejects, so that all others can be served."""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace

from diegod.contracts.routes import Certificate, HttpRoute, RouteTable

Part = HttpRoute | Certificate
#: Returns HAProxy's reason for rejecting the configuration of a table, or "".
Check = Callable[[RouteTable], Awaitable[str]]


class Rejections:
    """Remembers each rejected part until it changes, so that the search is not repeated."""

    def __init__(self) -> None:
        self._rejected: dict[str, tuple[Part, str]] = {}
        self._served = RouteTable()
        self._omitted: Collection[str] = ()  # the keys of its parts that were rejected

    def update(self, table: RouteTable) -> None:
        """Forgets the parts that have changed, or are no longer in the table."""
        if self._rejected:
            current = {_key(e): _without_targets(e) for e in _parts(table) if self.reason(e)}
            kept = self._rejected.items()
            self._rejected = {key: each for key, each in kept if current.get(key) == each[0]}

    def reason(self, part: Part) -> str:
        return self._rejected.get(_key(part), (part, ""))[1]

    def routes(self) -> list[HttpRoute]:
        """Return the rejected routes, without their targets."""
        return [part for part, _ in self._rejected.values() if isinstance(part, HttpRoute)]

    def accept(self, table: RouteTable) -> None:
        """Records that HAProxy serves all parts of this table that are not rejected."""
        self._served, self._omitted = table, set(self._rejected)

    async def search(self, table: RouteTable, check: Check) -> bool:
        """Returns whether it found a part to reject. If two parts conflict, the older one stays."""
        if await check(_only(table, ())):
            return False
        count = len(self._rejected)
        parts = [each for each in _parts(table) if not self.reason(each)]
        accepted = {_key(e): e for e in _parts(self._served) if _key(e) not in self._omitted}
        old = [each for each in parts if _is_among(each, accepted)]
        new = [each for each in parts if not _is_among(each, accepted)]
        # A few parts alone make a small configuration, which is checked quickly.
        await self._bisect(table, None, new, check)
        if len(self._rejected) == count:
            await self._bisect(table, [], old + new, check)
        return len(self._rejected) > count

    async def _bisect(
        self, table: RouteTable, good: list[Part] | None, suspects: Sequence[Part], check: Check
    ) -> None:
        """Rejects each suspect that fails. `good` collects the others, and is checked with them."""
        reason = await check(_only(table, [*(good or ()), *suspects])) if suspects else ""
        if not reason:
            if good is not None:
                good += suspects
        elif len(suspects) == 1:
            self._rejected[_key(suspects[0])] = (_without_targets(suspects[0]), reason)
        else:
            middle = len(suspects) // 2
            await self._bisect(table, good, suspects[:middle], check)
            await self._bisect(table, good, suspects[middle:], check)


def _is_among(part: Part, parts: Mapping[str, Part]) -> bool:
    other = parts.get(_key(part))
    return other is not None and _without_targets(other) == _without_targets(part)


def _parts(table: RouteTable) -> tuple[Part, ...]:
    return (*table.http, *table.certificates)


def _key(part: Part) -> str:
    if isinstance(part, Certificate):
        return f"certificate {part.name} {hash(part.pem)}"  # names are unique only per source
    return f"route {part.hostname}{part.path}"


def _without_targets(part: Part) -> Part:
    return part if isinstance(part, Certificate) else replace(part, to=replace(part.to, targets=()))


def _only(table: RouteTable, parts: Collection[Part]) -> RouteTable:
    return replace(
        table,
        http=tuple(each for each in parts if isinstance(each, HttpRoute)),
        certificates=tuple(each for each in parts if isinstance(each, Certificate)),
    )
