"""Finds and describes the routes that are in maintenance mode (`Domain.maintenance`)."""

from collections.abc import Iterable

from diegod.v1.record_pb2 import RouteMaintenance


def entry_for(
    entries: Iterable[RouteMaintenance], hostname: str, path: str
) -> RouteMaintenance | None:
    """Return the maintenance entry for this host name and path, or else for the whole host name."""
    found = [each for each in entries if each.hostname == hostname and each.path in ("", path)]
    return max(found, key=lambda each: each.path, default=None)


def target_of(entry: RouteMaintenance) -> str:
    """Return HOST or HOST/PATH, as `diegod route maintenance` accepts it."""
    return f"{entry.hostname}{entry.path}"
