"""Deploys a release: records it, runs its release command, rolls it out, and records the result."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from diegod.deploy.apps.added_volumes import check_running_files, retain_running_files
from diegod.deploy.apps.database_moments import take_moments
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.preflight import check_definitions
from diegod.deploy.apps.process_definitions import process_definitions
from diegod.deploy.apps.rollout import roll_out
from diegod.deploy.apps.sampling import sample_app
from diegod.deploy.apps.sizing import check_release_task, check_sizes, process_memory
from diegod.deploy.apps.tasks import explain_failure, new_task_guid, run_task
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.apps.volumes import check_file_locks, check_volumes, create_volumes
from diegod.deploy.databases.lock_waits import lock_waits_reported
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.models.validation.release_rules import config_problems
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.apps.definitions import has_own_image, release_task
from diegod.specs.apps.live_release import runs_release
from diegod.specs.apps.own_address import refers_to_address
from diegod.specs.apps.process_checks import has_default_checks, start_page_request
from diegod.specs.apps.rollback import migration_notes, restore_commands, restore_hint
from diegod.status.workload_texts import failure_text
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

REASON_CHARS_MAX = 250


@dataclass
class Deployment:
    """The deployment of one release to the app's LRPs."""

    app: LockedApp
    release: Release
    #: The configuration that the LRPs have now.
    previous: AppConfig | None
    #: The settings of the command's flags, which apply even if the previous release has them too.
    flags: AppConfig = field(default_factory=AppConfig)
    _exposed_ports: Sequence[int] = ()

    async def check(self, *, with_release_command: bool) -> list[LrpDefinition]:
        """Return the definitions, or raise DeployError if the cluster would reject them."""
        if problems := [str(each) for each in config_problems("config", self.release.config)]:
            raise DeployError(Reason.INVALID_REQUEST, "nothing was deployed", problems)
        async with self.app.client.cached_reads(self._reads) as cached:
            app = replace(self.app, client=cached)
            present = await app.lrps()
            definitions = await self._definitions(cached, present)
            await check_definitions(app.caller, cached, definitions, present)
            await check_volumes(app, definitions, present)
            variables = self.release.config.environment_variables
            await check_running_files(app, definitions, present, variables)
            await check_sizes(app, definitions, present)
            task = release_task(self.release, guid="", like=definitions[0])
            task = task if with_release_command else None
            await check_file_locks(app, self.release.config, definitions, task)
        if task is not None:
            await check_release_task(self.app.client, task)
        return definitions

    async def follow_address(self) -> None:
        """Set the variables that refer to the app's address. `check` does that too."""
        if refers_to_address(self.release.config):
            await self._definitions(self.app.client, await self.app.lrps())

    async def deploy(self, *, with_release_command: bool, allow_5xx: bool = False) -> None:
        """Add the release and make it the current one. Raises DeployError."""
        definitions = await self.check(with_release_command=with_release_command)
        present = await self.app.lrps()
        await create_volumes(self.app, self.release.config, definitions, present)
        if not allow_5xx and self.app.current is not None:
            await self._require_working_page(definitions[0], present.get(self.app.name))
        await retain_running_files(self.app, definitions, present)
        if with_release_command:
            self.release.runs_release_command = bool(self.release.config.release_command)
            self.release.database_moments.extend(await take_moments(self.app, self.release.config))
        self.release = await self.app.lock.add_release(self.release, replace_settings=True)
        async with self.recorded():
            if with_release_command:
                await _run_release_command(self.app, self.release, definitions[0])
            try:
                await self.roll_out()
            except DomainError:
                if self.app.current is not None:  # it continues to serve, with the migrated data
                    shown = self.app.caller.shown_command
                    for line in migration_notes([self.release], self.release.config, shown):
                        self.app.detail(line)
                raise

    async def _require_working_page(self, new: LrpDefinition, web: DesiredLrp | None) -> None:
        """If the start page works now, require it to work in the new release too.

        The sample precedes the release command, whose migration can break the old release.
        """
        request = start_page_request(new) if name_of(new) == self.app.name else None
        if web is None or request is None or not has_default_checks(new):
            return
        sample = await sample_app(self.app.client, web)
        if sample is not None and sample.works:
            request.path = sample.redirect_path or request.path
            self.release.rollout_check.CopyFrom(request)
        elif web.instances and not web.stopped:
            result = f"responds with {sample.status}" if sample else "does not respond"
            self.app.detail(f"note: the current release {result}, so any status is accepted")

    async def roll_out(self) -> None:
        app, release = self.app, self.release
        app.step(f"Rolling out release {release.number}")
        if has_own_image(release):
            images = app.client.images
            self._exposed_ports = await images.exposed_ports(release.image, domain=app.domain)
        async with app.client.cached_reads(self._reads) as cached:
            # The LRPs can change during the release command.
            present = await replace(app, client=cached).lrps()
            definitions = await self._definitions(cached, present)
        must_work, is_lasting = release.HasField("rollout_check"), app.switches_database(release)
        await roll_out(app, definitions, present, must_work=must_work, is_lasting=is_lasting)

    @asynccontextmanager
    async def recorded(self) -> AsyncIterator[None]:
        """Mark the pending release as current if the block succeeds, and otherwise as failed."""
        try:
            yield
        except DomainError as error:
            failure = as_deploy_error(error)
            await self._record_failure(failure.message)
            raise failure from None
        except asyncio.CancelledError:
            await self._record_failure("interrupted")
            raise
        await self.app.lock.finish_release(self.release.number)
        self.app.current, self.app.is_changing = self.release, False

    async def _record_failure(self, reason: str) -> None:
        """Mark the release as failed.

        If it stays pending, the cluster or the next deployment finishes it.
        """
        with suppress(DomainError):
            if self.app.is_changing and await _is_running(self.app, self.release):
                return
            reason = reason[:REASON_CHARS_MAX]
            await self.app.lock.finish_release(self.release.number, failure_reason=reason)

    def _reads(self, client: "Client") -> Iterator[Awaitable[object]]:
        """Yield the reads to prefetch for `_definitions`."""
        yield app_ingress(client, self.app.name, self.app.domain)
        yield process_memory(client, self.release)

    async def _definitions(
        self, client: "Client", present: Mapping[str, DesiredLrp]
    ) -> list[LrpDefinition]:
        """Return the LRP definitions, starting with `web`."""
        by_type = await process_definitions(
            client, self.release, self.previous, present, self.flags, self._exposed_ports
        )
        return list(by_type.values())


def copy_of(release: Release, description: str) -> Release:
    """Return a new release with the same image and configuration."""
    return Release(
        app=release.app,
        domain=release.domain,
        image=release.image,
        config=release.config,
        builder=release.builder,
        description=description,
        source_ids=release.source_ids,
        commit=release.commit if release.HasField("commit") else None,
        source=release.source if release.HasField("source") else None,
    )


async def _is_running(app: LockedApp, release: Release) -> bool:
    return any(runs_release(each.definition, release) for each in (await app.lrps()).values())


async def _run_release_command(app: LockedApp, release: Release, like: LrpDefinition) -> None:
    guid = new_task_guid(app, f"release-{release.number}")
    if (definition := release_task(release, guid=guid, like=like)) is None:
        return
    if cell_id := app.lock.app.staging_cell_id:  # it has already unpacked the image
        definition.placement.preferences.add(constraint=f"cell = {cell_id}")
    command = app.caller.shown_command(release.config.release_command)
    app.step(f"Running the release command: {command}")
    databases = app_bindings(release.config, app.name)
    try:
        async with lock_waits_reported(app.caller, app.client, app.domain, databases):
            task = await run_task(app, definition)
    except asyncio.CancelledError:
        app.caller.note(
            "the release command continues, so that a migration is not cut off. "
            f"To stop it: {app.caller.cli} task cancel {guid}"
        )
        raise
    undo = [*map(restore_hint, restore_commands([release], release.config))]
    if task.outcome_unknown:
        raise DeployError(
            Reason.FAILED,
            f"the release command {failure_text(task, definition)}. Its outcome is unknown, and "
            "it is not repeated: check what it has changed before you try again",
            undo,
        )
    if task.failed:
        hint = ". Raise the app's limit with -m" if task.failure == task.OUT_OF_MEMORY else ""
        why = await explain_failure(app.client, task, definition)
        raise DeployError(Reason.FAILED, f"the release command {why}{hint}", undo)
