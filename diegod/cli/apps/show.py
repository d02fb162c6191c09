"""`diegod app show`: prints an app's release, processes and instances."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_fields, print_json, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.apps.pending_restart import oldest_start, outdated_variables
from diegod.deploy.lookup.apps import find_app, process_type, processes, usable_release
from diegod.deploy.lookup.workloads import or_none
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.lifecycle.autoscaling import policy_text
from diegod.models.quantities import amount_mb
from diegod.specs.apps.bindings import app_bindings, bound_database
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import instances_in_order, task_result
from diegod.v1.app_pb2 import AppConfig, GetAppReply
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task
from diegod.views import records
from diegod.views.app_summary import AppSummary
from diegod.views.git import connection_fields
from diegod.views.schedules import app_schedule_view
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.client import Client


@verb(app, "show", finds_names=True)
async def show(session: Session, name: AppArgument = "") -> None:
    """Show an app's release, URLs and processes.

    The values of variables are not shown. Use `diegod app env` for them.

    Examples:
        # Print the first URL of an app
        diegod app show shop -o json | jq -r '.urls[0]'
    """
    async with client_for(session, "app", app_name(name)) as client:
        found = await find_app(client, app_name(name))
        ingress = await client.ingress.get()
        rows = await client.lrps.instances(domain=found.app.domain)
        row = found.app
        git = (
            await or_none(client.git.get(row.name, domain=row.domain)) if row.is_connected else None
        )
        outdated = await _outdated(client, found, rows)
    guids = {lrp.process_guid for lrp in found.lrps}
    instances = instances_in_order([row for row in rows if row.process_guid in guids])
    summary = AppSummary(found.app, processes(found.lrps), ingress, session.clock.wall())
    if session.output is Output.NAME:
        print(found.app.name)
    elif session.output in (Output.JSON, Output.YAML):
        form = summary.form() | {
            "release": json_form(found.current_release) if row.current_release else None,
            "instances": [json_form(each) for each in instances],
            "tasks": [json_form(each) for each in found.tasks],
            "schedules": [json_form(each) for each in found.schedules],
            "databases": app_bindings(usable_release(found).config, found.app.name),
            "pending_restart": outdated,
            "git": json_form(git) if git else None,
        }
        (print_json if session.output is Output.JSON else print_yaml)(form)
    else:
        print_fields(
            [
                *_fields(summary, found, outdated),
                *(connection_fields(git, summary.now) if git else ()),
            ]
        )
        if lrps := list(summary.processes.values()):
            print()
            print_rows(session, _process_view(found.current_release.config), lrps)
        if found.schedules:
            print()
            print_rows(session, app_schedule_view(summary.now), found.schedules)
        if instances:
            print()
            print_rows(session, records.instance_view(summary.now), instances)


async def _outdated(client: "Client", found: GetAppReply, rows: list[ActualLrp]) -> list[str]:
    release = found.current_release
    if not release.config.secrets:
        return []
    secrets = await client.secrets.list(domain=release.domain)
    return await outdated_variables(client, release, oldest_start(found.lrps, rows), secrets)


def _fields(
    summary: AppSummary, found: GetAppReply, outdated: list[str]
) -> Iterator[tuple[str, str]]:
    release, config = found.current_release, found.current_release.config
    yield "app", found.app.name
    yield "domain", found.app.domain
    yield "state", summary.note
    if outdated:
        fix = f"diegod app restart {found.app.name} -d {found.app.domain}"
        yield "pending restart", f"instances have an old value of {', '.join(outdated)}. Run {fix}"
    yield from (("url", url) for url in summary.urls)
    if found.app.other_releases:
        yield "release", summary.release
    elif summary.release:
        yield "release", f"{summary.release}  {release.description}".rstrip()
        yield "released", f"{records.since(release.created_at, summary.now)} ago, by {release.by}"
    yield "image", "" if found.app.other_releases else release.image
    yield "backend", chosen_backend(release.config.backend)
    yield "builder", release.builder
    yield "release command", config.release_command
    yield "variables", " ".join(sorted(config.environment_variables))
    secrets = (each for each in config.secrets if not bound_database(each, found.app.name))
    yield "secrets", " ".join(each.environment_variable or each.path for each in secrets)
    for name, variables in app_bindings(usable_release(found).config, found.app.name).items():
        yield "database", f"{name}  {' '.join(variables)}"
    volumes = (use.volume for lrp in summary.processes.values() for use in lrp.needs.volumes)
    yield "volumes", " ".join(dict.fromkeys(volumes))
    yield "expires", summary.expiry
    for task in found.tasks:
        if task.state in (Task.PENDING, Task.RUNNING):
            yield "task", f"{task.task_guid}  {Task.State.Name(task.state)}"
        elif task.failed and task.task_guid == found.app.staging_task_guid:
            yield "last build", f"{task_result(task)}. See diegod app logs --build"


def _memory(lrp: DesiredLrp) -> str:
    reserved = amount_mb(lrp.needs.resources.memory_mb)
    return f"{reserved} reserved" if lrp.needs.may_exceed_memory else reserved


def _process_view(config: AppConfig) -> RecordView[DesiredLrp]:
    commands = {each.type: each.command or "(the image's command)" for each in config.processes}
    return RecordView(
        columns=[
            Column("PROCESS", process_type),
            Column("RUNNING", records.running_of),
            Column("MEMORY", _memory),
            Column("COMMAND", lambda lrp: commands.get(process_type(lrp), "")),
            Column("NOTE", _note, wide=True, needed_by=lambda lrp: bool(_note(lrp))),
        ],
        name=process_type,
        form=json_form,
    )


def _note(lrp: DesiredLrp) -> str:
    policy = f"autoscaled: {policy_text(lrp.autoscale)}" if lrp.HasField("autoscale") else ""
    return "; ".join(filter(None, [records.lrp_note(lrp), policy]))
