"""Tracks the routers of release 0.2, which neither register nor report their state.

A member notices one while it sends it the service feed. The leader also notices one by its traffic
reports.
"""

from collections.abc import Callable

_FORGOTTEN_AFTER_S = 600.0


class EarlierRouters:
    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._seen_s: dict[str, float] = {}

    def notice(self, node_id: str) -> None:
        self._seen_s[node_id] = self._monotonic()

    def node_ids(self) -> set[str]:
        oldest_s = self._monotonic() - _FORGOTTEN_AFTER_S
        self._seen_s = {node: at_s for node, at_s in self._seen_s.items() if at_s > oldest_s}
        return set(self._seen_s)
