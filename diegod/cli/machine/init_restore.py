"""`diegod init --restore`: selects the backup, rebuilds the cluster and reports the result."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cli.machine import join
from diegod.cli.record.recovery_files import read_recovery
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.models.backups.destinations import cluster_repository, without_password
from diegod.models.backups.policy import DRILL
from diegod.models.quantities import age
from diegod.restic.errors import ResticError, ResticFault
from diegod.restic.runner import Restic
from diegod.security.certificate import utc_text
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.node.setup.machine_files import Machine
    from diegod.node.setup.restore_cluster import RestoredCluster, SourceLoader
    from diegod.raftbbs.offline.lost_machines import LostMachine

_NAMED_MAX = 10


@dataclass(frozen=True)
class RestoreChoice:
    file: Path
    cluster: str  # empty: that of the backup
    backup_id: str
    key_files: Sequence[Path]
    ca_directory: Path | None
    is_drill: bool


async def restore(
    session: Session, machine: "Machine", choice: RestoreChoice, wait_s: float, *, may_route: bool
) -> None:
    from diegod.node.setup.restore_cluster import ClusterRestore
    from diegod.raftbbs.backup.file import is_backup

    rebuild = ClusterRestore(machine, repr(choice), session.environ, session.clock, RandomIds())
    if rebuild.is_installed:
        session.say("the backup is already restored; starting this machine")
    else:
        load = _of_snapshot(choice) if is_backup(choice.file) else _of_repository(session, choice)
        restored = await rebuild.install(load, choice.ca_directory, may_route=may_route)
        for line in _report(restored, session.clock.wall()):
            session.say(line)
        if choice.is_drill:
            session.say(DRILL)
    await join.start(session, machine.config, rebuild.settings(), wait_s)
    rebuild.finish()


def _of_repository(session: Session, choice: RestoreChoice) -> "SourceLoader":
    from diegod.raftbbs.backup.file import BackupRefused
    from diegod.raftbbs.offline.rebuild import RebuildSource
    from diegod.raftbbs.offsite.rehearsal import download_source, read_inventory

    recovery = read_recovery(choice.file)
    _require_cluster(choice, recovery.cluster_name)
    if choice.key_files:
        raise CliError("--key-file does not apply to a recovery file, which has the keys", USAGE)

    async def load(directory: Path) -> RebuildSource:
        session.say(f"reading {without_password(recovery.destination.address)}")
        restic = Restic(cluster_repository(recovery.destination))
        try:
            inventory = await read_inventory(restic)
        except ResticError as error:
            if error.fault is ResticFault.NOT_INSTALLED:
                raise
            hint = "If its address or credentials have changed, use diegod backup relocate"
            raise BackupRefused(f"cannot open the repository: {error}. {hint}") from None
        backup = inventory.select(choice.backup_id)
        source = await download_source(restic, recovery, backup, directory, inventory.last_epoch)
        return replace(source, is_drill=choice.is_drill)

    return load


def _of_snapshot(choice: RestoreChoice) -> "SourceLoader":
    from diegod.raftbbs.backup.file import read_manifest
    from diegod.raftbbs.offline.rebuild import RebuildSource

    if choice.backup_id:
        raise CliError(f"--backup needs a recovery file, but {choice.file} is a snapshot", USAGE)

    async def load(directory: Path) -> RebuildSource:
        manifest = read_manifest(choice.file)
        _require_cluster(choice, manifest.cluster_name)
        names, given = manifest.key_names, {each.stem: each for each in choice.key_files}
        if len(names) == len(given) == 1:
            given = {names[0]: choice.key_files[0]}
        if missing := [name for name in names if name not in given]:
            options = " ".join(f"--key-file {name}.key" for name in missing)
            raise CliError(f"{choice.file} is encrypted. Add {options}", USAGE)
        key_files = {name: str(given[name].absolute()) for name in names}
        active_key = names[-1] if names else ""
        return RebuildSource(choice.file, key_files, active_key, is_drill=choice.is_drill)

    return load


def _require_cluster(choice: RestoreChoice, name: str) -> None:
    if choice.cluster not in ("", name):
        raise CliError(
            f'{choice.file} belongs to the cluster "{name}". A cluster cannot be renamed, because '
            "its certificates contain the name: omit NAME",
            USAGE,
        )


def _report(restored: "RestoredCluster", now: float) -> Iterator[str]:
    store, taken_at_s = restored.store, restored.store.manifest.taken_at_s
    source = f"backup {restored.backup_id}" if restored.backup_id else "the snapshot"
    yield (
        f"restored cluster {store.manifest.cluster_name} from {source} of {utc_text(taken_at_s)} "
        f"({age(now - taken_at_s)} old): {store.contents}"
    )
    if store.contents.has_repository:
        yield "images and volumes are restored in the background: diegod status"
    else:
        if store.contents.counts["image"]:
            yield "a snapshot has no image data: repeat diegod image import, push and compose up"
        if store.contents.counts["volume"]:
            yield "a snapshot has no volume data: see diegod volume recover --help"
    lost = [each.name for each in store.lost_machines]
    more = f" and {len(lost) - _NAMED_MAX} more" if len(lost) > _NAMED_MAX else ""
    yield f"removed the old machines and their join tokens: {', '.join(lost[:_NAMED_MAX])}{more}"
    yield from _replacements(store.lost_machines)
    if count := store.epoch.failed_tasks:
        yield f"unfinished tasks that failed with an unknown outcome: {count}"
    yield "all CI credentials are invalid. Create new ones: diegod user credentials NAME"
    yield f'context "{restored.context}" is current, as user {restored.user}'


def _replacements(machines: "Sequence[LostMachine]") -> Iterator[str]:
    """Yield the command that creates a token for each kind of machine that the cluster had."""
    kinds: dict[tuple[str, str], list[str]] = {}
    for each in machines:
        flags = " ".join(f"--role {role}" for role in each.roles)
        kinds.setdefault((flags, ", ".join(each.tags)), []).append(each.name)
    for (flags, tags), names in islice(kinds.items(), _NAMED_MAX):
        more = f" and {len(names) - _NAMED_MAX} more" if names[_NAMED_MAX:] else ""
        tagged = f" (and set the placement tags {tags} in diegod.toml)" if tags else ""
        listed = ", ".join(names[:_NAMED_MAX])
        yield f"to replace {listed}{more}{tagged}: diegod token create {flags}"
