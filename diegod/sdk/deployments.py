"""The SDK's methods for spec files, Compose projects, apps and their logs."""

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from diegod.deploy.apps.changes import roll_back
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.promoting import promote_app
from diegod.deploy.apps.push_inputs import PushOptions
from diegod.deploy.apps.pushing import push_app
from diegod.deploy.apps.result import DeployedApp
from diegod.deploy.apps.targets import push_targets
from diegod.deploy.compose.deployed import active_part, find_project, model_of
from diegod.deploy.compose.deployment import DeployOptions, deploy_project
from diegod.deploy.compose.health_wait import wait_until_healthy
from diegod.deploy.compose.removal import remove_services
from diegod.deploy.compose.selected_project import loaded_model, selected_project
from diegod.deploy.compose.storage.volume_removal import (
    VolumeRemoval,
    remove_volumes,
    volume_removal,
)
from diegod.deploy.documents.apply import apply_documents
from diegod.deploy.documents.files import read_documents
from diegod.deploy.logs.containers import find_logs
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.selection import LogSelection, grep_pattern
from diegod.deploy.logs.sources import lrp_source
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.routes import convert_to_ascii
from diegod.models.network.workload_names import name_of
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.definitions import Duration, app_config, megabytes, milliseconds
from diegod.sdk.tasks import CAUSE
from diegod.specs import route_syntax
from diegod.specs.apps.procfile import WEB
from diegod.specs.compose.options import ComposeOptions
from diegod.v1.app_pb2 import AppConfig, AppProcess
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.stream_pb2 import LogChunk

File = str | os.PathLike[str]


@dataclass(frozen=True)
class DeployedService:
    """An LRP (replicated service)."""

    name: str
    domain: str
    version: int
    instances: int


class Deployments:
    """The methods for deployments.

    Each raises `DomainError` on failure. A `DeployError` lists the causes in `details`.
    """

    _caller: ProgramCaller

    async def apply(self, *files: File, wait: bool = True) -> list[DeployedService]:
        """Store the documents of spec files, as `diegod apply` does, and wait until they run."""
        documents = read_documents([os.fspath(each) for each in files])
        return deployed_services(await apply_documents(self._caller, documents, wait=wait))

    async def wait(self, service: str) -> DeployedService:
        """Wait until the latest version of an LRP is running."""
        client = self._caller.connected
        lrp = (await find_lrp(client, service, "wait")).desired_lrp
        await wait_for_workloads(self._caller, client, [lrp])
        return deployed_services([lrp])[0]

    async def compose_up(
        self,
        *files: File,
        name: str = "",
        services: Sequence[str] = (),
        profiles: Sequence[str] = (),
        remove_orphans: bool = False,
        strict: bool = True,
    ) -> list[DeployedService]:
        """Deploy a Compose project, as `diegod compose up --wait` does.

        `files`: Compose files, or one directory. The default is the current directory.
        """
        options = DeployOptions(
            command=CAUSE, strict=strict, remove_orphans=remove_orphans, pull_first=True
        )
        with self._caller.deploying() as caller:
            model = await loaded_model(caller, _project(files, name, profiles, services))
            result = await deploy_project(caller, selected_project(model), options)
            await wait_until_healthy(caller, model.name, model.selected, 0)
        return deployed_services(result.lrps)

    async def compose_down(
        self,
        *files: File,
        name: str = "",
        profiles: Sequence[str] = (),
        delete_volumes: bool = False,
    ) -> None:
        """Remove a project's services, as `diegod compose down` does. It asks no confirmation."""
        caller, client = self._caller, self._caller.connected
        model = await model_of(caller, _project(files, name, profiles))
        removed = active_part(caller, await find_project(caller, client, model, None), model)
        data = (
            await volume_removal(client, model, removed, ()) if delete_volumes else VolumeRemoval()
        )
        await remove_services(caller, client, removed, ())
        await remove_volumes(caller, client, data.volumes, CAUSE)

    async def push(
        self,
        directory: File = ".",
        *,
        name: str = "",
        env: Mapping[str, str] | None = None,
        secrets: Mapping[str, str] | None = None,
        databases: Sequence[str] = (),
        routes: Sequence[str] = (),
        volumes: Mapping[str, str] | None = None,
        instances: int | None = None,
        memory: int | str | None = None,
        expires: Duration | None = None,
        unset: Sequence[str] = (),
        allow_5xx: bool = False,
        backend: str = "",
        configure: Callable[[AppConfig], None] | None = None,
    ) -> DeployedApp:
        """Build and deploy an app, as `diegod push` does. Omitted settings stay as they are."""
        if expires is not None and not name:
            raise ValueError("expires requires name, so that it cannot remove the wrong app")
        config = app_config(env, secrets)
        config.backend = backend
        for path, volume in (volumes or {}).items():
            config.volumes.add(volume=volume, path=path)
        for route in routes:
            config.routes.http.append(route_syntax.route(route))
        convert_to_ascii(config.routes)
        if instances is not None or memory is not None:
            memory_mb = None if memory is None else megabytes("memory", memory)
            config.processes.append(AppProcess(type=WEB, instances=instances, memory_mb=memory_mb))
        if configure is not None:
            configure(config)
        expires_in_ms = None if expires is None else milliseconds("expires", expires)
        with self._caller.deploying() as caller:
            target, *others = push_targets(caller, Path(directory), name, ManifestOptions())
            if others:
                names = ", ".join(each.name for each in (target, *others))
                why = f"the manifest has several applications. Specify one as `name`: {names}"
                raise DeployError(Reason.INVALID_REQUEST, why)
            options = PushOptions(
                flags=config,
                unset=unset,
                databases=[databases] if isinstance(databases, str) else databases,
                expires_in_ms=expires_in_ms,
                allow_5xx=allow_5xx,
            )
            return await push_app(caller, caller.connected, target, options)

    async def promote(
        self, source: str, target: str, *, release_command: bool = True, allow_5xx: bool = False
    ) -> DeployedApp:
        """Release the image of `source` for `target`, without a build. Each is [DOMAIN/]APP."""
        with self._caller.deploying() as caller:
            return await promote_app(
                caller,
                caller.connected,
                source,
                target,
                with_release_command=release_command,
                allow_5xx=allow_5xx,
            )

    async def rollback(self, app: str, *, to: int | None = None) -> DeployedApp:
        """Deploy an earlier release of an app again. The default is the one that served last."""
        return await roll_back(self._caller, self._caller.connected, app, to)

    async def logs(
        self,
        service: str,
        write: Callable[[str, bytes], None],
        *,
        follow: bool = False,
        tail: int | None = None,
        since: datetime | Duration | None = None,
        until: datetime | Duration | None = None,
        grep: str = "",
    ) -> None:
        """Pass the logs of an LRP to `write`, in pieces, each with the name of its instance.

        `follow` continues across restarts and updates, until the LRP is removed. `since` and
        `until` are times, or durations before now. `grep` is a regular expression. With any of
        these three, the logs of replaced instances are included. Missing logs cause a warning.
        """
        client, now = self._caller.connected, self._caller.clock.wall()
        period = _unix_time("since", since, now), _unix_time("until", until, now)
        selection = LogSelection(tail, *period, grep_pattern(grep))
        source = lrp_source(await find_lrp(client, service, "logs"))
        follower = LogFollower(self._caller, client, lambda name: _Writer(name, write), selection)
        await follower.show(await find_logs(client, source, selection), follow=follow)
        if follower.incomplete and not follow:
            why = f"the logs of {follower.incomplete} instances are incomplete"
            raise DeployError(Reason.UNAVAILABLE, why)


@dataclass(frozen=True)
class _Writer:
    name: str
    callback: Callable[[str, bytes], None]

    def write(self, chunk: LogChunk) -> None:
        self.callback(self.name, chunk.data)

    def close(self) -> None:
        pass


def _unix_time(name: str, moment: datetime | Duration | None, now: float) -> float | None:
    if isinstance(moment, datetime):
        return moment.timestamp()
    return None if moment is None else now - milliseconds(name, moment) / 1000


def _project(
    files: Sequence[File], name: str, profiles: Sequence[str], services: Sequence[str] = ()
) -> ComposeOptions:
    paths = [os.fspath(each) for each in files]
    directory = paths.pop() if len(paths) == 1 and os.path.isdir(paths[0]) else ""
    return ComposeOptions(
        files=paths,
        project_directory=directory,
        project_name=name,
        profiles=profiles,
        services=services,
    )


def deployed_services(lrps: Iterable[DesiredLrp]) -> list[DeployedService]:
    return [
        DeployedService(name_of(each), each.domain, each.version, each.instances) for each in lrps
    ]
