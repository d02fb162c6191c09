"""Rules for secrets. Each change of the values creates a version, and recent ones are retained.

Secrets are not watched, so values never reach a watcher or an outcome. LRPs that restart on a
change do so in the same command. Each LRP version uses the secret version that was current when it
was created, so an update that rolls back also returns to the old value
(`api.resources.secret_references`).
"""

from collections.abc import Iterable, Iterator

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import SECRET_VERSIONS_KEPT
from diegod.models.timestamps import stamp
from diegod.models.validation.secret_rules import CERTIFICATES, MESH, too_large
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    RecordRemoved,
    RecordsKept,
    Refused,
    RowChange,
)
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.lrps.control import restarted
from diegod.raftbbs.core.record_kind import (
    CELL,
    ROUTER,
    USER,
    CommandRule,
    RecordKind,
)
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.secret_pb2 import Secret


def save(view: View, command: c.SaveSecret, context: CommandContext) -> Decision:
    """Store a secret's values.

    Omitted keys keep their values, and identical values create no new version.
    """
    if context.role != "user" and not _node_may_write(command, context):
        return Refused(Reason.PERMISSION_DENIED, f"{context.by} is not allowed to set this secret")
    stored = view.secret(command.domain, command.name) or c.StoredSecret()
    version = stored.versions[-1].secret.version if stored.versions else 0
    if command.HasField("expected_version") and command.expected_version != version:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"secret {command.name} is at version {version}, not {command.expected_version}",
        )
    before = dict(stored.versions[-1].values) if stored.versions else {}
    for key in command.removed_keys:
        if key not in before:
            return Refused(Reason.RESOURCE_NOT_FOUND, f'secret "{command.name}" has no key "{key}"')
    after = {key: value for key, value in before.items() if key not in command.removed_keys}
    after |= command.values
    if not after:
        return Refused(
            Reason.INVALID_REQUEST, "cannot remove all keys of a secret: remove the secret instead"
        )
    if why := too_large(after):
        return Refused(Reason.INVALID_REQUEST, f"secret {command.name} would have {why}")
    records = (_next(stored, command, after, context),) if after != before else ()
    restarts = tuple(_restarts(view, command.process_guids, stored.versions[-1].revision, context))
    if restarts:
        return Changed(restarts, records)
    return RecordsKept(records, context.revision)


def _node_may_write(command: c.SaveSecret, context: CommandContext) -> bool:
    """Whether a node may write this secret.

    Routers share certificates, and each machine writes its own mesh key.
    """
    if command.domain == CERTIFICATES:
        return context.role == "router"
    return command.domain == MESH and command.name == context.caller_id


def _next(
    stored: c.StoredSecret, command: c.SaveSecret, values: dict[str, bytes], context: CommandContext
) -> c.StoredSecret:
    """Return the secret with a new version added and the expired ones dropped."""
    latest = stored.versions[-1] if stored.versions else c.StoredSecretVersion()
    before = dict(latest.values)
    secret = Secret(
        name=command.name,
        domain=command.domain,
        version=latest.secret.version + 1,
        keys=sorted(values),
        changed_keys=sorted(
            key for key in {*before, *values} if before.get(key) != values.get(key)
        ),
        since=stamp(context.at_ns),
        by=context.by,
    )
    stored.versions.add(secret=secret, values=values, revision=context.revision)
    del stored.versions[:-SECRET_VERSIONS_KEPT]
    return stored


def _restarts(
    view: View, process_guids: Iterable[str], revision: int, context: CommandContext
) -> Iterator[RowChange]:
    """Yield a restart for each LRP whose definition is older than this revision."""
    for guid in dict.fromkeys(process_guids):
        desired = view.desired_lrp(guid)
        if desired and not desired.removing and desired.definition_revision < revision:
            yield from restarted(view, desired, context).changes


def remove(view: View, command: c.RemoveSecret, context: CommandContext) -> Decision:
    stored = view.secret(command.domain, command.name)
    if stored is None:
        return not_found("secret", command.name)
    return RecordRemoved(stored, context.revision)


def secret_key(domain: str, name: str) -> str:
    """Return the store key of a secret. Neither part can contain a slash."""
    return f"{domain}/{name}"


def _key(stored: c.StoredSecret) -> str:
    latest = stored.versions[-1].secret if stored.versions else Secret()
    return secret_key(latest.domain, latest.name)


KIND = RecordKind(
    name="secret",
    message=c.StoredSecret,
    key=_key,
    key_fields=("domain", "name"),
    commands={
        "save_secret": CommandRule(USER, save, other_roles=(ROUTER, CELL)),
        "remove_secret": CommandRule(USER, remove),
    },
)
