"""Checks, plans and applies the databases of spec files."""

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.databases.operations import DatabaseOptions, create_database, update_database
from diegod.deploy.databases.records import list_databases
from diegod.deploy.databases.watching import require_controller
from diegod.deploy.events import DocumentStored
from diegod.engines.builtin import DEFAULT_ENGINE
from diegod.engines.registry import engine_named, installed_engines, why_missing
from diegod.models.databases.names import short_command
from diegod.models.databases.operations import operation_noun
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Problem, Reason
from diegod.models.hints.printable import one_line
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.databases.engine import unknown_engine
from diegod.specs.databases.plans import engine_problems, needed_change, plan_database
from diegod.specs.plan import Action, Plan
from diegod.status.database_notes import cancel_hint
from diegod.v1.database_pb2 import Database, DatabaseDefinition, DatabaseOperation

if TYPE_CHECKING:
    from diegod.client import Client

_Operation = DatabaseOperation


def document_problems(new: DatabaseDefinition) -> Iterator[Problem]:
    """Without `engine`, only the plan can check the options, because the database can exist."""
    if new.engine and (engine := engine_named(new.engine)):
        yield from engine_problems(engine, Database(), new)
    elif new.engine:
        error = unknown_engine(installed_engines(), new.engine, why_missing(new.engine.lower()))
        yield Problem("engine", error.message)


async def database_plan_of(client: "Client", new: DatabaseDefinition) -> Plan:
    return (await _planned(client, new))[1]


async def store_database(
    caller: Caller, client: "Client", new: DatabaseDefinition, cause: str
) -> None:
    """Wait for the operation, because the following workloads can need the database."""
    client, result = client.in_domain(new.domain or DEFAULT_DOMAIN), ""
    record, plan = await _await_turn(caller, client, new)
    if plan.action is Action.CREATE:
        options = replace(_options(record, new, cause), engine=new.engine, cell_id=new.cell_id)
        await create_database(caller, client, new.name, options)
        (record, plan), result = await _await_turn(caller, client, new), "created"
    if plan.action is Action.UPDATE:  # also after a creation, which resizes no retained volume
        await update_database(caller, client, new.name, _options(record, new, cause))
        result = result or "updated"
    text = f"database {new.name}: {result or 'no change'}"
    caller.report(DocumentStored(text, "database", new.name, bool(result)))


def _options(record: Database, new: DatabaseDefinition, cause: str) -> DatabaseOptions:
    change = needed_change(record, new)
    return DatabaseOptions(
        memory_mb=change.memory_mb,
        size_mb=change.size_mb,
        replicas=change.replicas,
        settings=change.settings,
        extensions=(*change.extensions,),
        expected_revision=record.revision,
        cause=cause,
    )


async def _await_turn(
    caller: Caller, client: "Client", new: DatabaseDefinition
) -> tuple[Database, Plan]:
    """Plan again after a running operation, because that changes the revision."""
    while True:
        record, plan = await _planned(client, new)
        if plan.refusal:
            raise DeployError(Reason.RESOURCE_CONFLICT, plan.refusal.partition(": ")[2])
        running = record.operation
        if running.state != _Operation.RUNNING or not _needs_turn(record, plan):
            return record, plan
        what = f"the {operation_noun(running)} that {running.by} started"
        caller.note(f"waiting: database {new.name} is busy with {what}")
        async for each in client.databases.watch(new.name, running.id, domain=record.domain):
            if each.state == _Operation.STUCK:
                break


async def _planned(client: "Client", new: DatabaseDefinition) -> tuple[Database, Plan]:
    listed = await list_databases(client, new.domain or DEFAULT_DOMAIN)
    found = next((each for each in listed if each.name == new.name), None)
    record = found.record if found else Database()
    engine = (new.engine and engine_named(new.engine)) or (
        found.engine if found else DEFAULT_ENGINE
    )
    has_repository = found is not None and REPOSITORY_KEY in found.secret.keys
    plan = plan_database(record, new, engine, has_repository=has_repository)
    if plan.changes_something:
        await require_controller(client)
    if _needs_turn(record, plan) and (why := _operation_obstacle(record)):
        plan = replace(plan, refusal=f"database {new.name}: {why}")
    return record, plan


def _needs_turn(record: Database, plan: Plan) -> bool:
    """A new database has its options before it accepts queries."""
    is_new = record.operation.kind in (_Operation.CREATE, _Operation.RESTORE)
    return plan.changes_something or is_new


def _operation_obstacle(record: Database) -> str:
    operation = record.operation
    what = f"its {operation_noun(operation)}"
    if operation.state == _Operation.STUCK:
        why = one_line(operation.problem).rstrip(".")
        return f"{what} is stuck: {why}. To cancel it: {cancel_hint(record)}"
    is_unusable = (
        operation.kind in (_Operation.RESTORE, _Operation.DELETE) and not record.has_server
    )
    if is_unusable and operation.state == _Operation.WAITING:
        return f"{what} waits for a user. See: {short_command(record, 'db show')}"
    return ""
