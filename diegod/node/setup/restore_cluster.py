"""Rebuilds a cluster from a backup, with this machine as its first node.

The store is prepared in a scratch directory, so a failure there leaves the machine unchanged. Then
a journal lists the files to install, so that a repeated restore can remove those of an interrupted
one. The settings file is installed last.
"""

import asyncio
import json
import os
import shutil
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from diegod.config.load import load_settings
from diegod.config.schema import BbsSettings, Settings
from diegod.models.network.host_port import join_host_port
from diegod.node.setup.machine_files import Machine, settings_text
from diegod.node.setup.old_cluster import require_lost
from diegod.node.setup.restored_certificates import add_context, issuer_for, machine_certificates
from diegod.process import directory_lock
from diegod.process.statuses import FAILED, WRONG_USAGE, StartError
from diegod.raftbbs.offline.rebuild import RebuildSource, RebuiltStore, rebuild_store
from diegod.raftbbs.offsite.errors import BACKUP_ERRORS, reason_of
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from diegod.raftbbs.store.identity import Voter
from diegod.security.files import PUBLIC, SECRET, write_over
from diegod.world import Clock, Ids
from diegod.world.atomic_files import sync_directory

#: Provides the backup and its keys. It may store files in the directory that it receives.
SourceLoader = Callable[[Path], Awaitable[RebuildSource]]


@dataclass(frozen=True)
class RestoredCluster:
    store: RebuiltStore
    backup_id: str
    context: str
    user: str


class ClusterRestore:
    def __init__(
        self, machine: Machine, request: str, environ: Mapping[str, str], clock: Clock, ids: Ids
    ) -> None:
        """`request` identifies the backup that the operator has selected."""
        self._machine = machine
        self._request = f"{machine} {request}"
        self._environ = environ
        self._clock = clock
        self._ids = ids
        self._journal = machine.config.parent / "restore-in-progress.json"
        self._store = machine.data_dir / STORE_DIRECTORY

    @property
    def is_installed(self) -> bool:
        """Whether the same restore has installed everything, and only the start remains."""
        return self._machine.config.exists() and self._read_journal()[0] == self._request

    def settings(self) -> Settings:
        return load_settings(self._machine.config, self._environ).settings

    def finish(self) -> None:
        self._journal.unlink(missing_ok=True)

    async def install(
        self, load: SourceLoader, ca_directory: Path | None, *, may_route: bool = False
    ) -> RestoredCluster:
        """With `may_route`, this machine becomes a router if a lost one was. Raises StartError."""
        if self._machine.config.exists() or not self._journal.exists():
            self._machine.require_new()
        held = directory_lock.hold(self._machine.data_dir)
        scratch = held.path / "store.scratch"
        try:
            self._undo_interrupted()
            self._require_no_store()
            shutil.rmtree(scratch, ignore_errors=True)
            scratch.mkdir(mode=0o700)
            source = await load(scratch)
            return await self._install(source, scratch / STORE_DIRECTORY, ca_directory, may_route)
        except BACKUP_ERRORS as error:
            raise StartError(reason_of(error), FAILED) from None
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
            held.release()

    async def _install(
        self, source: RebuildSource, store: Path, ca_directory: Path | None, may_route: bool
    ) -> RestoredCluster:
        machine, member, now = self._machine, self._voter(), self._clock.wall()
        rebuilt = await asyncio.to_thread(rebuild_store, source, store, member, self._ids, now)
        if may_route and any("router" in each.roles for each in rebuilt.lost_machines):
            machine = replace(machine, roles=(*machine.roles, "router"))
        issuer = issuer_for(rebuilt, ca_directory, self._clock.wall())
        if not source.is_drill:
            await require_lost(rebuilt.old_addresses, issuer)
        keys = {name: machine.key_file(name) for name in source.key_files}
        files = machine_certificates(machine, issuer, with_router=rebuilt.contents.uses_acme)
        files |= {keys[name]: Path(path).read_bytes() for name, path in source.key_files.items()}
        self._write_files(files)
        sync_directory(store)
        store.rename(self._store)
        sync_directory(machine.data_dir)
        admins = rebuilt.contents.admins
        context, user = add_context(issuer, member.api_address, admins, self._environ)
        cluster = rebuilt.manifest.cluster_name
        text = settings_text(machine, cluster, [member.api_address], source.active_key, keys)
        write_over(machine.config, text.encode(), PUBLIC)
        return RestoredCluster(rebuilt, source.backup_id, context, user)

    def _write_files(self, files: Mapping[Path, bytes]) -> None:
        """Record the new files in the journal, and write them.

        A key that the operator has already copied into place is never removed.
        """
        for path, content in files.items():
            if path.exists() and path.read_bytes() != content:
                raise StartError(f"{path} already exists. Move it away", WRONG_USAGE)
        new = [path for path in files if not path.exists()]
        write_over(self._journal, json.dumps([self._request, [*map(str, new)]]).encode(), SECRET)
        for path in new:
            path.parent.mkdir(mode=0o700, exist_ok=True)
            write_over(path, files[path], SECRET if path.suffix == ".key" else PUBLIC)
        for directory in sorted({path.parent for path in (self._journal, *new)}):
            sync_directory(directory)

    def _undo_interrupted(self) -> None:
        """Undo an interrupted restore.

        The store and its keys are only renamed, because a member may have used them since.
        """
        request, files = self._read_journal()
        if not request:
            return
        suffix = f".interrupted-{self._ids.new_id()[:8]}"
        for path in (self._store, *map(Path, files)):
            if path.parent == self._machine.tls:
                path.unlink(missing_ok=True)
            elif path.exists():
                path.rename(f"{path}{suffix}")
        self._journal.unlink()

    def _read_journal(self) -> tuple[str, list[str]]:
        try:
            request, files = json.loads(self._journal.read_bytes())
        except (OSError, ValueError, TypeError):
            return "", []
        return request, files

    def _require_no_store(self) -> None:
        if self._store.exists() and os.listdir(self._store):
            raise StartError(
                f"a store already exists in {self._store}. A restore never overwrites a store: "
                "move that directory away first",
                WRONG_USAGE,
            )

    def _voter(self) -> Voter:
        port = int(self._environ.get("DIEGOD_BBS__PORT", BbsSettings().port))
        raft_port = int(self._environ.get("DIEGOD_BBS__RAFT_PORT", BbsSettings().raft_port))
        host = self._machine.host
        return Voter(
            self._machine.node_id, join_host_port(host, port), join_host_port(host, raft_port)
        )
