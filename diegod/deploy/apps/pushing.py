"""The steps of one app's push, in order: prepare, lock, check, build, release and report."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field

from diegod.client import Client
from diegod.deploy.apps.building import build_app, wait_for_second_copy
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.preparation import PreparedPush, prepare_push
from diegod.deploy.apps.releasing import Deployment
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.models.definitions.image_reference import from_flag
from diegod.v1.app_pb2 import AppConfig, Release

#: Takes the place of the image while the rest of the release is checked.
_UNBUILT = "docker://unbuilt"


@dataclass(frozen=True, kw_only=True)
class PushOptions:
    flags: AppConfig = field(default_factory=AppConfig)
    unset: Sequence[str] = ()
    expires_in_ms: int | None = None  # None: unchanged. 0: never
    no_cache: bool = False
    with_release_command: bool = True


async def push_app(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions
) -> DeployedApp:
    async def prepare(previous: AppConfig | None) -> PreparedPush:
        return await asyncio.to_thread(prepare_push, target, previous, options.flags, options.unset)

    # The directory is read before the lock, so that a directory without an app creates none.
    found = await or_none(client.apps.get(target.name, domain=caller_domain(client)))
    previous = found.current_release.config if found and found.app.current_release else None
    prepared = await prepare(previous)
    async with locked_app(caller, client, target.name, "push", create=True) as app:
        if app.has_waited or app.config != previous:
            prepared = await prepare(app.config)
        if app.current is None:  # a preview expires even if its push fails
            await _set_expiry(app, options)
        _describe(app, target, prepared)
        await _build_and_deploy(app, target, prepared, options)
        await _set_expiry(app, options)
        if prepared.source is not None:
            await wait_for_second_copy(app, app.require_release().image)
        return await finish_deployment(app)


async def _build_and_deploy(
    app: LockedApp, target: PushTarget, prepared: PreparedPush, options: PushOptions
) -> None:
    release = Release(
        app=app.name,
        domain=app.domain,
        image=_UNBUILT,
        config=prepared.config,
        builder=prepared.builder,
        description=prepared.description,
    )
    deployment = Deployment(app, release, app.config, options.flags)
    await deployment.check()
    if prepared.source is None:
        release.image = await app.client.images.resolve(from_flag(target.image), domain=app.domain)
    else:
        release.image = await build_app(
            app, prepared.source, prepared.plan, prepared.config, no_cache=options.no_cache
        )
    await deployment.deploy(with_release_command=options.with_release_command)


async def _set_expiry(app: LockedApp, options: PushOptions) -> None:
    if options.expires_in_ms is not None:
        await app.lock.update(expires_in_ms=options.expires_in_ms)


def _describe(app: LockedApp, target: PushTarget, prepared: PreparedPush) -> None:
    kind = prepared.plan.summary if prepared.plan else target.image or "Dockerfile"
    app.step(f"Pushing {app.name} to domain {app.domain}: {kind}")
    detected = prepared.plan.processes if prepared.plan else {}
    for process in prepared.config.processes:
        origin = " (detected)" if detected.get(process.type) == process.command else ""
        app.detail(f"{process.type}{origin}: {process.command or 'the command of the image'}")
    for note in prepared.notes:
        app.detail(f"note: {note}")
