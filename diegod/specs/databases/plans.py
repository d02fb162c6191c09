"""Plans what `apply` would do to a database. Pure."""

from collections.abc import Iterator

from diegod.database_tools.layout import MEMBERS
from diegod.models.databases.names import short_command
from diegod.models.errors import Problem
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.databases.configuration import merged_configuration, objections
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.definition_diff import differences
from diegod.specs.plan import Action, Plan
from diegod.v1.database_pb2 import Database, DatabaseDefinition


def needed_change(record: Database, new: DatabaseDefinition) -> DatabaseDefinition:
    """Return only the options that differ from the record. Nothing differs if it is empty."""
    return DatabaseDefinition(
        memory_mb=0 if new.memory_mb == record.memory_mb else new.memory_mb,
        size_mb=0 if new.size_mb == record.size_mb else new.size_mb,
        replicas=0 if new.replicas == record.replicas else new.replicas,
        settings={k: v for k, v in new.settings.items() if v != record.settings.get(k.lower(), "")},
        extensions=[each for each in new.extensions if each not in record.extensions],
    )


def engine_problems(
    engine: ManagedEngine, record: Database, new: DatabaseDefinition
) -> Iterator[Problem]:
    change = needed_change(record, new)
    if 0 < change.memory_mb < engine.memory_mb_min:
        yield Problem("memory_mb", f"{engine.title} needs at least {engine.memory_mb_min}")
    if change.replicas == MEMBERS and not engine.member_packages:
        yield Problem("replicas", f"{engine.title} has only a single server")
    for field, name, why in objections(engine, record, change.settings, change.extensions):
        if field == "extensions":
            yield Problem(f"extensions[{[*new.extensions].index(name)}]", why)
        else:
            yield Problem(f"{field}.{name}" if name else field, why)


def plan_database(
    record: Database, new: DatabaseDefinition, engine: ManagedEngine, *, has_repository: bool
) -> Plan:
    """`record` is empty for a new database. `has_repository`: it has one outside its volume."""
    if why := next(_obstacles(record, new, engine, has_repository), ""):
        refusal = f"database {new.name}: {why}"
        return Plan(new.name, Action.NONE, record.revision, refusal=refusal, kind="database")
    merged = merged_configuration(record, new.settings, new.extensions)
    after = DatabaseDefinition(
        name=new.name,
        domain=new.domain or DEFAULT_DOMAIN,
        engine=engine.name,
        memory_mb=new.memory_mb or record.memory_mb,
        size_mb=new.size_mb or record.size_mb,
        cell_id="" if record.name else new.cell_id,
        replicas=new.replicas or record.replicas,
        settings=merged.settings,
        extensions=merged.extensions,
    )
    changes, action, notes = tuple(differences(_definition_of(record), after)), Action.NONE, []
    if not record.has_server:
        action = Action.CREATE
        notes += ["it starts with its retained data"] if record.image.rootfs else []
    elif needed_change(record, new).ByteSize():
        action = Action.UPDATE
        notes.append("its server can restart, which closes its connections")
    return Plan(
        new.name, action, record.revision, changes=changes, notes=(*notes,), kind="database"
    )


def _definition_of(record: Database) -> DatabaseDefinition:
    return DatabaseDefinition(
        name=record.name,
        domain=record.domain,
        engine=record.engine,
        memory_mb=record.memory_mb,
        size_mb=record.size_mb,
        replicas=record.replicas,
        settings=record.settings,
        extensions=sorted(record.extensions),
    )


def _obstacles(
    record: Database, new: DatabaseDefinition, engine: ManagedEngine, has_repository: bool
) -> Iterator[str]:
    """An outdated file must not cost data. Less memory makes a cache evict its keys."""
    named = Database(name=new.name, domain=new.domain or DEFAULT_DOMAIN)
    if record.engine not in ("", engine.name):
        yield f"its engine is {record.engine}, and cannot change. Choose another name"
    for field, flag in (("memory_mb", "-m"), ("size_mb", "--size")):
        if 0 < (given := getattr(new, field)) < (present := getattr(record, field)):
            update = short_command(named, "db update", flag, str(given))
            fix = f"Correct the file, or first run: {update}"
            yield f"{field} is {present}, and apply does not lower it to {given}. {fix}"
    if 0 < new.replicas < record.replicas:
        yield f"it has {record.replicas} members, and apply removes none. Correct the file"
    yield from map(str, engine_problems(engine, record, new))
    if new.replicas == MEMBERS and not has_repository:
        command = short_command(named, "db update" if record.has_server else "db create")
        why = "replicas need a repository, whose credentials a spec file cannot contain"
        yield f"{why}. First run: {command} --replicas {MEMBERS} --repository ADDRESS"
