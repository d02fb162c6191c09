"""Checks the cluster after the faults and the repairs. Each workload must be able to log in."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from diegod.database_tools.layout import INTERIM_MARK, RESTORING_KEY
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.databases.names import PREFIX, secret_name, trial_name, volume_name
from diegod.models.databases.operations import operation_name
from diegod.raftbbs.store.state import StateView
from diegod.specs.databases.credentials import binding_of
from diegod.specs.databases.named_bindings import bound_variables
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Volume
from tests.sim.databases.checks import DOMAIN, DatabaseChecks, databases_of
from tests.sim.databases.servers import Servers
from tests.sim.databases.users import WORKLOADS


def final_problems(state: StateView, checks: DatabaseChecks, servers: Servers) -> Iterator[str]:
    for record in checks.records.values():
        yield from _database_problems(state, record, servers)
    yield from _leftovers(state, checks, servers)
    secrets = [each.versions[-1].secret for each in state.scan(StoredSecret)]
    for name in WORKLOADS:
        bound = {each.database for each in bound_variables(secrets, name).values()}
        used = databases_of(checks.lrps[name].definition)
        if bound != used or len(used) != 1:
            yield f"{name} uses {sorted(used)}, and its next deployment {sorted(bound)}"
        yield from _login_problems(state, name, servers)


def _database_problems(state: StateView, record: Database, servers: Servers) -> Iterator[str]:
    name, operation = record.name, record.operation
    if operation.kind:
        yield f"the {operation_name(operation)} of {name} is unfinished: {operation.problem}"
    wanted, running = record.replicas * record.has_server, len(servers.running(name))
    if running != wanted:
        yield f"{name} has {running} of {wanted} servers"
    keys = state.secret(DOMAIN, secret_name(name)).versions[-1].secret.keys
    roles = [role for each in servers.serving(name) for role in each.roles]
    for each in (x for x in (*keys, *roles) if INTERIM_MARK in x or x == RESTORING_KEY):
        yield f"{name} still has {each}"


def _leftovers(state: StateView, checks: DatabaseChecks, servers: Servers) -> Iterator[str]:
    names, rows = [*checks.records], servers.ring.history.rows
    for secret in (each.versions[-1].secret.name for each in state.scan(StoredSecret)):
        if (binding_of(secret).database or secret.removeprefix(PREFIX)) not in names:
            yield f"the secret {secret} is left"
    for volume in state.scan(Volume):
        if volume.name not in (volume_name(DOMAIN, each) for each in names):
            yield f"the volume {volume.name} is left"
    for schedule in rows.schedules:
        if schedule not in (trial_name(DOMAIN, each) for each in checks.lrps):
            yield f"the schedule {schedule} is left"
    for guid, task in rows.tasks.items():
        if "repository_check" in guid or task.state in (task.PENDING, task.RUNNING):
            yield f"the task {guid} is left"


def _login_problems(state: StateView, workload: str, servers: Servers) -> Iterator[str]:
    ring = servers.ring
    handles = {f"l-{each.instance_guid}" for each in ring.history.rows.instances_of(workload)}
    specs = [x for cell in ring.cells for x in cell.host.live() if x.handle in handles]
    if not specs:
        yield f"{workload} does not run"
    urls = (x.env.get("DATABASE_URL") or x.env.get("REDIS_URL", "") for x in specs)
    for url in map(urlsplit, urls):
        name = (url.hostname or "").partition(".")[0]
        stored = state.secret(DOMAIN, secret_name(name))
        if [x.roles.get(url.username) for x in servers.serving(name)] != [url.password]:
            yield f"{workload} cannot log in to {name} as {url.username}"
        elif stored.versions[-1].values.get(f"role.{url.username}") != url.password.encode():
            yield f"{workload} cannot log in to {name} after its next start"
