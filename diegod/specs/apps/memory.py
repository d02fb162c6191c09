"""The memory of an app's process type whose size the user has not specified. Pure.

The limit is the same on every cluster, so an app behaves the same everywhere. Only the reservation
depends on the cells, so that a small server can run a database and two releases of an app.
"""

from typing import NamedTuple

from diegod.models.definitions.resource_limits import Definition

APP_MEMORY_MB = 512
_STATIC_SITE_MB = 16
#: In a confined domain, such as that of previews. Production needs more for many downloads.
_STATIC_PREVIEW_MB = 32
#: The reservation if no cell has this much memory: servers with 1 GB and with 2 GB.
_RESERVED_MB_BELOW = {1024: 32, 3072: 128}
#: The resulting score is 200. On a full cell, the kernel kills a build (1000) before an app, and
#: prefers an app to a container that has reserved its limit (0), such as a database.
_OOM_SCORE_ADJ = -700


class AppMemory(NamedTuple):
    reserved_mb: int = APP_MEMORY_MB
    limit_mb: int = APP_MEMORY_MB
    has_quota: bool = False

    def apply(self, definition: Definition) -> None:
        set_memory(definition, self.reserved_mb, self.limit_mb)

    def apply_quota(self, definition: Definition) -> None:
        """Replace a reduced reservation if the domain has a quota.

        A quota that was set after the first push would reject that reservation.
        """
        if self.has_quota and has_reduced_reservation(definition):
            self.apply(definition)


def default_memory(
    builder: str, largest_cell_mb: int, *, has_quota: bool, is_confined: bool = False
) -> AppMemory:
    """Return the default memory. A domain with a memory quota must reserve the full limit."""
    if has_quota and is_confined and builder == "static":
        return AppMemory(_STATIC_PREVIEW_MB, _STATIC_PREVIEW_MB, has_quota=True)
    if has_quota:
        size_mb = APP_MEMORY_MB if largest_cell_mb >= 2 * APP_MEMORY_MB else APP_MEMORY_MB // 2
        return AppMemory(size_mb, size_mb, has_quota=True)
    if builder == "static":
        return AppMemory(_STATIC_SITE_MB)
    sizes = (mb for cell_mb, mb in _RESERVED_MB_BELOW.items() if largest_cell_mb < cell_mb)
    return AppMemory(next(sizes, APP_MEMORY_MB))


def has_reduced_reservation(definition: Definition) -> bool:
    """Whether its separate limit is from `default_memory`, and not from the user."""
    options = definition.container
    return (options.memory_limit_mb, options.oom_score_adj) == (APP_MEMORY_MB, _OOM_SCORE_ADJ)


def set_memory(definition: Definition, reserved_mb: int, limit_mb: int = 0) -> None:
    """Set the memory reservation and limit.

    Without a higher `limit_mb`, a limit that the user has set on the LRP is retained.
    """
    options = definition.container
    if has_reduced_reservation(definition):
        options.ClearField("memory_limit_mb")
        options.ClearField("oom_score_adj")
        if not options.ByteSize():
            definition.ClearField("container")
    definition.memory_mb = reserved_mb
    if limit_mb > reserved_mb and not options.HasField("memory_limit_mb"):
        definition.container.memory_limit_mb = limit_mb
        definition.container.oom_score_adj = _OOM_SCORE_ADJ
