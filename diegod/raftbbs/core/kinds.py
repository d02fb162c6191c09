"""The list of all record kinds, and the lookup tables that are derived from it."""

from collections.abc import Mapping
from typing import Any

from diegod.raftbbs.core.apps import git
from diegod.raftbbs.core.apps import kinds as apps
from diegod.raftbbs.core.cells import kind as cells
from diegod.raftbbs.core.cells import network_nodes
from diegod.raftbbs.core.cluster import (
    backups,
    format_steps,
    isolation_default,
    locks,
    machines,
    membership,
    routers,
)
from diegod.raftbbs.core.databases import kind as databases
from diegod.raftbbs.core.databases import operations
from diegod.raftbbs.core.lrps import kinds as lrps
from diegod.raftbbs.core.record_kind import BBS, CommandRule, RecordKind
from diegod.raftbbs.core.resources import (
    credentials,
    deleted_data,
    domains,
    imported_images,
    logins,
    secrets,
    settings,
    users,
    volumes,
)
from diegod.raftbbs.core.schedules import kind as schedules
from diegod.raftbbs.core.tasks import kind as tasks

#: A new epoch assigns revisions to rows in this order. Add new kinds at the end.
KINDS: tuple[RecordKind[Any], ...] = (
    lrps.DESIRED_KIND,
    lrps.ACTUAL_KIND,
    tasks.KIND,
    schedules.KIND,
    cells.KIND,
    domains.KIND,
    locks.KIND,
    volumes.KIND,
    logins.KIND,
    secrets.KIND,
    imported_images.KIND,
    machines.TOKEN_KIND,
    machines.AUTHORITY_KIND,
    users.KIND,
    machines.REMOVED_MACHINE_KIND,
    routers.KIND,
    isolation_default.KIND,
    network_nodes.KIND,
    settings.KIND,
    apps.APP_KIND,
    apps.RELEASE_KIND,
    credentials.KIND,
    backups.KIND,
    git.KIND,
    databases.KIND,
    operations.KIND,
    deleted_data.KIND,
)

WATCHED_KINDS = tuple(kind for kind in KINDS if kind.watched)

#: Message type -> its kind.
KIND_OF: Mapping[type[Any], RecordKind[Any]] = {kind.message: kind for kind in KINDS}

#: Command -> the kind that declares it.
KIND_OF_COMMAND: Mapping[str, RecordKind[Any]] = {
    command: kind for kind in KINDS for command in kind.commands
}

#: Command -> its rule. Two commands change the cluster itself and belong to no kind.
RULES: dict[str, CommandRule] = {
    **{command: rule for kind in KINDS for command, rule in kind.commands.items()},
    "change_members": CommandRule(BBS, membership.change_members),
    "raise_format": CommandRule(BBS, format_steps.raise_format),
}

#: Command -> the cluster format that added it, if the previous release does not know the command.
#: Members of that release reject such a command, so all members do until that format is reached.
FROM_FORMAT: Mapping[str, int] = {
    command: needed
    for kind in KINDS
    for command, rule in kind.commands.items()
    if (needed := max(kind.from_format, rule.from_format))
}


def key_of(record: object) -> str:
    """Return the key of a row or of another record."""
    return KIND_OF[type(record)].key(record)
