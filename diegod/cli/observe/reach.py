"""`diegod explain A --to B`: finds both workloads, and prints whether A can connect to B."""

import asyncio
import re
from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, TypeVar

from diegod.cli.observe.reach_checks import (
    ReachCheck,
    ReachQuestion,
    ReachResult,
    ReachSource,
    ReachTarget,
    port_text,
    reach_checks,
    result_of,
)
from diegod.cli.observe.reach_network_modes import NetworkInUse, network_mode_check
from diegod.cli.terminal.errors import DONE, FAILED, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row
from diegod.cli.terminal.session import Output, Session
from diegod.deploy.lookup.refs import not_found
from diegod.deploy.lookup.subject import Subject
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.limits import PORT_MAX, PORT_MIN
from diegod.models.network.reachability import (
    TCP,
    Callee,
    NetworkPort,
    Scope,
    share_network,
)
from diegod.models.network.services import ZONE, instance_address
from diegod.models.network.workload_names import guid_of, name_of
from diegod.v1.definition_pb2 import ContainerOptions
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task
from diegod.views.tables import RecordView

if TYPE_CHECKING:
    from diegod.client import Client

W = TypeVar("W", DesiredLrp, Task)

_TARGET = re.compile(
    r"(?P<task>task:)?(?P<name>[^:]+?)(?:/(?P<index>[0-9]{1,9}))?"
    r"(?::(?P<port>[0-9]{1,9})(?:/(?P<protocol>tcp|udp))?)?"
)
_VERBS = {
    ReachResult.OK: "can reach",
    ReachResult.PARTLY: "can reach only partly",
    ReachResult.BLOCKED: "cannot reach",
}


async def explain_reach(session: Session, client: "Client", subject: Subject, to: str) -> int:
    """Print the checks, and return status 0 only if every container of A can reach B."""
    target = _TARGET.fullmatch(to)
    if target is None:
        message = f'--to: "{one_line(to)}" is not NAME[:PORT[/udp]], such as db:5432 or shop/db'
        raise CliError(message, USAGE)
    port = NetworkPort(target["protocol"] or TCP, int(target["port"])) if target["port"] else None
    if port is not None and not PORT_MIN <= port.number <= PORT_MAX:
        raise CliError(f"--to: port {port.number} is not within {PORT_MIN}–{PORT_MAX}", USAGE)
    row = _row_of(subject)
    own = await _network_owner(client, row)
    source = await _source(client, subject, own)
    other, destination = await _destination(client, source.scope, target)
    theirs = await _network_owner(client, other)
    network, cells = await asyncio.gather(client.network(), client.cells.list())
    connection = ReachQuestion(source, destination, port)
    if by_mode := network_mode_check(connection, _network(own), _network(theirs)):
        checks = [by_mode]
    else:
        checks = reach_checks(connection, network, {each.cell.cell_id: each.cell for each in cells})
    _print(session, connection, checks)
    return DONE if result_of(checks) is ReachResult.OK else FAILED


def _print(session: Session, connection: ReachQuestion, checks: Sequence[ReachCheck]) -> None:
    source, to, port = connection.source, connection.destination, connection.port
    result = result_of(checks)
    if session.output not in (Output.TABLE, Output.WIDE):
        form = {
            "from": {"name": source.name, "guid": source.guid, "domain": source.scope.domain},
            "to": {"name": to.name, "guid": to.guid, "domain": to.callee.scope.domain},
            "port": port.number if port else 0,
            "protocol": port.protocol if port else "",
            "reachable": result is ReachResult.OK,
            "result": result.value,
            "checks": [asdict(check) | {"result": check.result.value} for check in checks],
        }
        print_row(session, RecordView([], lambda _: to.name, lambda _: form), connection)
        return
    on_port = f" on port {port_text(port)}" if port else ""
    print(
        f"{source.name} (domain {source.scope.domain}) {_VERBS[result]} "
        f"{to.name} (domain {to.callee.scope.domain}){on_port}"
    )
    fields = []
    for check in checks:
        fields += [(check.check, f"{check.result}: {check.text}"), ("  fix", check.fix)]
    print_fields(fields)


def _row_of(subject: Subject) -> Task | DesiredLrp:
    if subject.task is not None:
        return subject.task
    assert subject.lrp is not None
    return subject.lrp.desired_lrp


async def _network_owner(client: "Client", row: Task | DesiredLrp) -> Task | DesiredLrp:
    """Return the workload whose network `row` uses, with its definition if the user may read it."""
    seen = set()
    try:
        while (owner := row.needs.network_of) and owner not in seen:
            seen.add(owner)
            row = (await client.lrps.find(owner, row.domain)).desired_lrp
        if row.HasField("definition"):
            return row
        if isinstance(row, Task):
            return await client.tasks.get(row.task_guid)
        return (await client.lrps.get(row.process_guid)).desired_lrp
    except DomainError as error:
        if error.reason not in (Reason.RESOURCE_NOT_FOUND, Reason.PERMISSION_DENIED):
            raise
        return row


def _network(owner: Task | DesiredLrp) -> NetworkInUse:
    needs = owner.needs
    if needs.network_of:  # its own owner does not exist, or is hidden from the user
        guid = f"{owner.domain}/{needs.network_of}"
        return NetworkInUse(needs.network_of, guid, ContainerOptions.BRIDGE)
    mode = ContainerOptions.HOST if needs.host_network else owner.definition.container.network_mode
    is_published = bool(needs.published_ports or needs.host_ports)
    return NetworkInUse(name_of(owner), guid_of(owner), mode, is_published)


async def _source(client: "Client", subject: Subject, owner: Task | DesiredLrp) -> ReachSource:
    """Describe the connecting workload, with its network owner's networks and egress rules."""
    row = _row_of(subject)
    if isinstance(row, Task):
        cell_ids = {row.cell_id} if row.state == Task.RUNNING else set()
    else:
        if subject.index is not None and not subject.instances:
            raise CliError(f"instance {subject.ref} not found", NOT_FOUND)
        cell_ids = {each.cell_id for each in subject.instances if _has_container(each)}
    domains = {each.domain.domain: each.domain for each in await client.domains.list()}
    return ReachSource(
        name_of(row) + ("" if subject.index is None else f"/{subject.index}"),
        guid_of(row),
        isinstance(row, Task),
        Scope.of(row.domain, owner.networks),
        frozenset(cell_ids),
        owner.definition.egress_rules,
        domains[row.domain].egress_rules if row.domain in domains else (),
    )


async def _destination(
    client: "Client", scope: Scope, target: re.Match[str]
) -> tuple[Task | DesiredLrp, ReachTarget]:
    """Find the destination in lists, which show other domains even to a restricted user."""
    name, index = target["name"], int(target["index"]) if target["index"] else None
    own_domain = scope.domain
    lrps = [] if target["task"] else await client.lrps.list()
    if lrp := _resolve(name, scope, lrps):
        instances = await client.lrps.instances(process_guid=lrp.process_guid)
        return lrp, _of_lrp(lrp, index, instances)
    tasks = await client.tasks.list() if index is None else []
    if task := _resolve(name, scope, tasks):
        cell_ids = [task.cell_id] if task.state == Task.RUNNING else []
        callee = Callee(Scope.of(task.domain, task.networks))
        return task, ReachTarget(
            name_of(task), task.task_guid, callee, task.container_address, cell_ids, False
        )
    rows: list[DesiredLrp | Task] = [*lrps, *tasks]
    known = [name_of(r) if r.domain == own_domain else f"{r.domain}/{name_of(r)}" for r in rows]
    raise CliError(not_found(name, known, "LRP or task"), NOT_FOUND)


def _resolve(ref: str, scope: Scope, rows: Sequence[W]) -> W | None:
    """Find a name as a container would: in its domain, in a shared network, or anywhere."""
    wanted = ref.lower().removesuffix(f".{ZONE}")

    def rank(row: W) -> int:
        name, domain = name_of(row).lower(), row.domain.lower()
        is_own = row.domain == scope.domain
        is_alias = isinstance(row, DesiredLrp) and wanted in row.aliases
        matches = (
            is_own and wanted == name,
            is_own and is_alias,
            (wanted == name or is_alias)
            and share_network(scope, Scope.of(row.domain, row.networks)),
            ref == guid_of(row),
            wanted in (f"{domain}/{name}", f"{name}.{domain}", guid_of(row).lower()),
        )
        return matches.index(True) if any(matches) else -1

    return min((row for row in rows if rank(row) >= 0), key=rank, default=None)


def _of_lrp(lrp: DesiredLrp, index: int | None, instances: Sequence[ActualLrp]) -> ReachTarget:
    name, guid, address = name_of(lrp), lrp.process_guid, lrp.virtual_address
    callee = Callee.of_lrp(Scope.of(lrp.domain, lrp.networks), name, lrp.ports)
    if index is None:
        ready = [row for row in instances if row.state == ActualLrp.RUNNING and row.routable]
        return ReachTarget(name, guid, callee, address, [row.cell_id for row in ready])
    cell_ids = [row.cell_id for row in instances if row.index == index and _has_container(row)]
    address = address and instance_address(address, index)
    return ReachTarget(f"{name}/{index}", guid, callee, address, cell_ids, is_service=False)


def _has_container(row: ActualLrp) -> bool:
    has_started = row.state == ActualLrp.CLAIMED and bool(row.net_info.instance_address)
    return has_started or row.state == ActualLrp.RUNNING
