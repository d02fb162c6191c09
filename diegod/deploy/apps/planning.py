"""Plans a push against the running app, with the push's own merge. It changes nothing."""

import asyncio
from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import replace

from diegod.client import Client
from diegod.deploy.apps.locked_app import app_lrps
from diegod.deploy.apps.preflight import check_definitions
from diegod.deploy.apps.preparation import PreparedPush
from diegod.deploy.apps.process_definitions import process_definitions
from diegod.deploy.apps.push_inputs import PushInputs, PushOptions, read_inputs
from diegod.deploy.apps.pushing import UNBUILT, check_web_remains, source_ids
from diegod.deploy.apps.resources import plan_resources, required_engine
from diegod.deploy.apps.running_app import running_app
from diegod.deploy.apps.source_identity import source_digest, source_identity
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.models.databases.names import DEFAULT_ENGINE_NAME
from diegod.models.definitions.container_data import is_automatic_name
from diegod.models.definitions.image_reference import from_flag
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.release_rules import config_problems
from diegod.specs.apps.bindings import apply_requests, used_bindings
from diegod.specs.apps.config import commands_of, merge_config
from diegod.specs.apps.definitions import has_own_image
from diegod.specs.apps.export_inputs import RunningApp
from diegod.specs.apps.release_source import build_inputs, files_mark, record_source
from diegod.specs.apps.resources import enlargement, generated_secret
from diegod.specs.apps.settings_diff import app_changes, manual_changes
from diegod.specs.databases.plans import plan_database
from diegod.specs.definition_diff import HIDDEN, FieldChange
from diegod.specs.plan import Action, Plan
from diegod.v1.app_pb2 import AppConfig, AppDatabase, Release
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import App, AppSchedule, DesiredLrp


async def plan_app(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions
) -> list[Plan]:
    """Return the plans of the databases that would change, and then that of the app.

    Raise the DeployError with which the push would stop before its build.
    """
    inputs = await read_inputs(caller, client, target, options)
    found, current = inputs.found, inputs.found.current_release
    present = await app_lrps(client, found)
    _require_values(current, present)
    prepared, resources = await inputs.prepare(inputs.base)
    directory = prepared.directory or target.directory
    source_ids(
        target, await asyncio.to_thread(source_identity, directory, current.commit.id), inputs.base
    )
    check_web_remains(current.config, prepared.config, options.unset)
    if problems := [str(each) for each in config_problems("config", prepared.config)]:
        raise DeployError(Reason.INVALID_REQUEST, "a push would deploy nothing", problems)
    after = await _pushed(inputs, prepared, prepared.config, present)
    future = {x.secret for x in used_bindings(prepared.config, target.name)}
    future.add(generated_secret(target.name))
    await check_definitions(caller, client, [*after.definitions.values()], present, future)
    before = await running_app(client, found, present)
    changes = [*await _source_changes(inputs, prepared, after.release), *app_changes(before, after)]
    fresh = await _pushed(inputs, prepared, _declared_config(inputs, prepared), {})
    plan = Plan(
        target.name,
        Action.CREATE if before is None else Action.UPDATE if changes else Action.NONE,
        found.app.provenance.revision,
        changes=(*changes,),
        retained=(*manual_changes(fresh, after),) if before else (),
        notes=(*prepared.notes, *_state_notes(found.app)),
        kind="app",
    )
    databases = [await _database_plan(client, each) for each in resources.needs.databases]
    return [*(each for each in databases if each.changes_something), plan]


def _require_values(current: Release, lrps: Mapping[str, DesiredLrp]) -> None:
    variables = (
        x for each in lrps.values() for x in each.definition.environment_variables.values()
    )
    if HIDDEN in (*current.source.commands.values(), *variables):
        why = f"a plan compares the variables of {current.app}, which the role reader cannot see"
        raise DeployError(Reason.PERMISSION_DENIED, f"{why}. Use the credential of an operator")


async def _pushed(
    inputs: PushInputs, prepared: PreparedPush, config: AppConfig, present: Mapping[str, DesiredLrp]
) -> RunningApp:
    """Return the app with this configuration and its present image. Without LRPs, it is new."""
    client, found, current = inputs.client, inputs.found, inputs.found.current_release
    release = Release(
        app=inputs.target.name,
        domain=caller_domain(client),
        image=current.image or UNBUILT,
        config=config,
        builder=prepared.builder,
    )
    previous = current.config if present and current.app else None
    has_ports = current.image and has_own_image(release)
    ports = (
        await client.images.exposed_ports(current.image, domain=release.domain) if has_ports else ()
    )
    flags = inputs.options.flags
    definitions = await process_definitions(client, release, previous, present, flags, ports)
    record_source(release, prepared.commands, inputs.target.manifest_file)
    running = [each.app_schedule for each in found.schedules] if present else []
    schedules = _schedules(running, previous or AppConfig(), config)
    ingress = await app_ingress(client, release.app, release.domain)
    return RunningApp(release, definitions, {}, schedules, ingress)


def _schedules(running: list[AppSchedule], old: AppConfig, new: AppConfig) -> list[AppSchedule]:
    """The cluster applies only the differences between two releases."""
    changed = [each for each in new.schedules if each not in old.schedules]
    dropped = {each.name for each in old.schedules} - {each.name for each in new.schedules}
    dropped.update(each.name for each in changed)
    return [*(each for each in running if each.name not in dropped), *changed]


def _declared_config(inputs: PushInputs, prepared: PreparedPush) -> AppConfig:
    """Return the configuration that a new app would get from the same source and flags."""
    pushed, options = prepared.config, inputs.options
    target, _ = inputs.adapted(inputs.found.current_release.config)
    flags, defaults = deepcopy(options.flags), pushed.default_variables
    flags.secrets.extend(x for x in pushed.secrets if x.environment_variable in defaults)
    flags.environment_variables.update(
        {k: v for k, v in pushed.environment_variables.items() if k in defaults}
    )
    owner = (caller_domain(inputs.client), target.name)
    flags.volumes.extend(x for x in pushed.volumes if is_automatic_name(*owner, x.volume))
    added = plan_resources(replace(target, has_source=False), None, flags, (), inputs.bindings, {})
    config = merge_config(
        detected=commands_of(pushed), manifest=target.manifest, flags=added.flags
    ).config
    config.MergeFrom(AppConfig(database_variables=pushed.database_variables))
    if pushed.HasField("original"):
        config.original.CopyFrom(pushed.original)
    apply_requests(config, target.name, [replace(each, place="-") for each in added.bindings])
    config.release_command = pushed.release_command
    for process, own in zip(config.processes, pushed.processes, strict=True):
        process.command = own.command  # it reads the profile scripts
        process.ClearField("sidecars")
        process.sidecars.extend(own.sidecars)
    return config


async def _source_changes(
    inputs: PushInputs, prepared: PreparedPush, new: Release
) -> list[FieldChange]:
    current = inputs.found.current_release
    if prepared.source is None:
        image = await inputs.client.images.resolve(
            from_flag(inputs.target.image), domain=new.domain
        )
        old, new_text = (each.removeprefix("docker://") for each in (current.image, image))
        return [FieldChange("docker.image", old or None, new_text)] * (old != new_text)
    changes = []
    if current.builder != new.builder:
        changes.append(FieldChange("builder", current.builder or None, new.builder))
    if domain := current.source.files.partition("/")[0]:
        if current.source.files != files_mark(domain, await source_digest(prepared.source, domain)):
            changes.append(
                FieldChange("source", f"that of release {current.number}", "other files")
            )
        elif current.source.build != build_inputs(new):
            changes.append(FieldChange("image", "built with earlier settings", "built again"))
    elif current.builder:
        changes.append(FieldChange("source", "not recorded", "these files"))
    return changes


def _state_notes(app: App) -> Iterator[str]:
    if app.pending_release:
        yield f"Release {app.pending_release} is being deployed, and is not compared."


async def _database_plan(client: Client, declared: AppDatabase) -> Plan:
    domain = caller_domain(client)
    record = await or_none(client.databases.get(declared.name, domain=domain)) or Database()
    change = enlargement(record, declared)
    change.name, change.domain = declared.name, domain
    engine = required_engine(declared.engine or DEFAULT_ENGINE_NAME)
    return plan_database(record, change, engine, has_repository=False)
