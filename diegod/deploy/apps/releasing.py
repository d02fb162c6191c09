"""Deploys a release: records it, runs its release command, rolls it out, and records the result."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.preflight import check_definitions
from diegod.deploy.apps.rollout import roll_out
from diegod.deploy.apps.tasks import failure_text, new_task_guid, run_task
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.release_rules import config_problems
from diegod.specs.apps.definitions import has_own_image, lrp_definitions, release_task, runs_release
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

_REASON_CHARS_MAX = 250


@dataclass
class Deployment:
    """One release on its way to the app's LRPs."""

    app: LockedApp
    release: Release
    #: The configuration that the LRPs have now.
    previous: AppConfig | None
    #: The settings of the command's flags, which apply even if the previous release has them too.
    flags: AppConfig = field(default_factory=AppConfig)
    _exposed_ports: Sequence[int] = ()

    async def check(self) -> list[LrpDefinition]:
        """Return the definitions, or raise DeployError if the cluster would reject them."""
        if problems := [str(each) for each in config_problems("config", self.release.config)]:
            raise DeployError(Reason.INVALID_REQUEST, "nothing was deployed", problems)
        present = await self.app.lrps()
        definitions = await self._definitions(present)
        await check_definitions(self.app, definitions, present)
        return definitions

    async def deploy(self, *, with_release_command: bool) -> None:
        """Add the release and make it the current one. Raises DeployError."""
        definitions = await self.check()
        self.release = await self.app.lock.add_release(self.release)
        async with self.recorded():
            if with_release_command:
                await _run_release_command(self.app, self.release, definitions[0])
            await self.roll_out()

    async def roll_out(self) -> None:
        app, release = self.app, self.release
        app.step(f"Rolling out release {release.number}")
        if has_own_image(release):
            images = app.client.images
            self._exposed_ports = await images.exposed_ports(release.image, domain=app.domain)
        present = await app.lrps()  # they can change during the release command
        await roll_out(app, await self._definitions(present), present)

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
        """If the release stays pending, the next deployment settles it."""
        with suppress(DomainError):
            if self.app.is_changing and await _is_running(self.app, self.release):
                return
            reason = reason[:_REASON_CHARS_MAX]
            await self.app.lock.finish_release(self.release.number, failure_reason=reason)

    async def _definitions(self, present: Mapping[str, DesiredLrp]) -> list[LrpDefinition]:
        """The definition of `web` comes first."""
        by_type = lrp_definitions(
            self.release,
            present=present,
            previous=self.previous,
            exposed_ports=self._exposed_ports,
            ingress=await app_ingress(self.app.client, self.app.name, self.app.domain),
            flags=self.flags,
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
    )


async def settle_abandoned(app: LockedApp) -> None:
    """Finish the rollout of a client that was lost, or else return to the current release.

    The brain continues a rollout without the client, so that release may have served for days.
    """
    abandoned, current = app.lock.abandoned_release, app.current
    if abandoned is None:
        return
    reason = "its client was lost before the rollout"
    if await _is_running(app, abandoned):
        app.step(f"Resuming release {abandoned.number}, whose client was lost")
        try:
            await Deployment(app, abandoned, app.config).roll_out()
            app.current, reason = abandoned, ""
        except DeployError as error:
            app.detail(reason := error.message[:_REASON_CHARS_MAX])
            with suppress(DeployError):  # the command's own release may repair the app
                if current is not None:
                    await Deployment(app, current, abandoned.config).roll_out()
    await app.lock.finish_release(abandoned.number, failure_reason=reason)
    app.is_changing = False


async def _is_running(app: LockedApp, release: Release) -> bool:
    return any(runs_release(each.definition, release) for each in (await app.lrps()).values())


async def _run_release_command(app: LockedApp, release: Release, like: LrpDefinition) -> None:
    guid = new_task_guid(app, f"release-{release.number}")
    if (definition := release_task(release, guid=guid, like=like)) is None:
        return
    if cell_id := app.lock.app.staging_cell_id:  # it has already unpacked the image
        definition.placement.preferences.add(constraint=f"cell = {cell_id}")
    app.step(f"Running the release command: {release.config.release_command}")
    try:
        task = await run_task(app, definition)
    except asyncio.CancelledError:
        app.caller.note(
            "the release command continues, so that a migration is not cut off. "
            f"To stop it: diegod task cancel {guid}"
        )
        raise
    if task.outcome_unknown:
        raise DeployError(
            Reason.FAILED,
            f"the release command {failure_text(task)}. Its outcome is unknown, and it is not "
            "repeated: check what it has changed before you try again",
        )
    if task.failed:
        raise DeployError(Reason.FAILED, f"the release command {failure_text(task)}")
