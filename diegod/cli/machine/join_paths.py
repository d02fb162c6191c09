"""Tests the paths of a machine that `machine add` adds: TCP before it joins, and tunnels after."""

import asyncio
import json
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import machines_of
from diegod.cli.remote.shell import MachineShell
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.config.schema import BbsSettings, BrainSettings, CellSettings
from diegod.models.network.encryption import is_public
from diegod.models.network.feed_rows import routed_subnets
from diegod.models.network.host_port import translated
from diegod.models.network.peer_problems import is_intended
from diegod.node.setup.path_probe import PathQuery, PathReport, probe_paths
from diegod.security.tokens import decode
from diegod.status.peer_findings import named, peer_findings
from diegod.v1.record_pb2 import Cell, NetworkNode
from diegod.views.cluster_health import ClusterHealth, read_health

if TYPE_CHECKING:
    from diegod.client import Client

_PORTS = {
    "bbs": (BbsSettings.port, BbsSettings.raft_port),
    "brain": (BrainSettings.port,),
    "cell": (CellSettings.port,),
}
#: It is not an error if these ports are blocked: a cell opens its host ports in ufw, and a router's
#: port only identifies the machine's address.
_HOST_PORT, _HTTP_PORT = CellSettings.host_ports.first, 80
_CELLS_MAX = 16
_TUNNELS_S, _POLL_S = 40.0, 1.0
_RESULT = "paths="


async def answer_query(session: Session) -> None:
    """Run on the new machine, for `JoinPaths`."""
    try:
        token, fields = json.load(sys.stdin)
        query = PathQuery(**fields)
    except (ValueError, TypeError):
        raise CliError("standard input must have a query of diegod machine add", USAGE) from None
    report = await probe_paths(query, decode(token).identity(session.clock.wall()))
    print(f"\n{_RESULT}{json.dumps(asdict(report))}")


@dataclass(frozen=True, kw_only=True)
class JoinPaths:
    session: Session
    client: "Client"
    machine: MachineShell
    as_root: bool
    ssh: SshFlags
    token: str
    roles: Sequence[str]
    host: str  # see PathQuery
    public_host: str

    async def check(self) -> PathReport:
        """Test the paths, or raise CliError."""
        name, health = self.machine.node_id, await read_health(self.client)
        query = self._query(health)
        report = await self._probe(query)
        public = (await self.client.machines.addresses()).public_hosts
        is_outside = {*query.members} <= {*report.unreachable}
        if is_outside and (members := translated(query.members, public)) != query.members:
            query = replace(query, members=members, others=translated(query.others, public))
            outside = await self._probe(query)
            self._require_open(outside, [*path_problems(name, report)])
            await self._move_to_public_address(health, dict(public))
            report = await self._probe(query)
        self._require_open(report)
        is_blocked = any(_HOST_PORT in each for each in report.blocked.values())
        if is_blocked and not is_public(report.host):  # otherwise routers use WireGuard
            self.session.say(
                f"warning: routers need TCP ports {CellSettings.host_ports} of {name}, which are "
                "blocked. The cell opens them in ufw, but not in the provider's firewall"
            )
        return report

    def _query(self, health: ClusterHealth) -> PathQuery:
        members = [each for each in health.status.bbs.members if each.connected]
        others = [each.raft_address for each in members if "bbs" in self.roles]
        ports = [port for role in self.roles for port in _PORTS.get(role, ())]
        if ports:
            others += [c.address for c in health.cells if c.state == Cell.PRESENT][:_CELLS_MAX]
        is_meshed = any(each.mesh == NetworkNode.REQUIRED for each in health.network.nodes)
        if "cell" in self.roles and health.ingress.routers and not is_meshed:
            ports.append(_HOST_PORT)
        addresses = [each.address for each in members]
        return PathQuery(addresses, others, ports or [_HTTP_PORT], self.host, self.public_host)

    async def _probe(self, query: PathQuery) -> PathReport:
        with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
            (given := Path(scratch, "query")).write_text(
                json.dumps([self.token, asdict(query)]), "utf-8"
            )
            output = await self.machine.run(
                "diegod machine probe", stdin=given, as_root=self.as_root
            )
        try:
            return PathReport(**json.loads(output.stdout.rpartition(_RESULT)[2].partition("\n")[0]))
        except (ValueError, TypeError):
            message = f"{self.machine.node_id}: cannot test its connections to the cluster"
            raise CliError(message, FAILED, output.last_lines) from None

    def _require_open(self, report: PathReport, earlier: Sequence[str] = ()) -> None:
        if problems := [*path_problems(self.machine.node_id, report)]:
            raise CliError(
                f"{self.machine.node_id} has not joined. Allow these TCP connections in the "
                "firewalls of the machines and of their provider, and run this command again",
                FAILED,
                [*earlier, *problems],
            )

    async def _move_to_public_address(self, health: ClusterHealth, public: dict[str, str]) -> None:
        """Move a single-machine cluster to its public address.

        One machine does not need its private address, but several may depend on theirs.
        """
        machines = machines_of(health)
        commands = {
            name: ["diegod", "machine", "set-address", "--nat", public[each.host]]
            for name, each in machines.items()
            if public.get(each.host, each.host) != each.host
        }
        what = f"{self.machine.node_id} is outside the private network of {named([*commands])}"
        if len(machines) > 1:
            raise CliError(
                f"{what}. Connect the two networks, or move the cluster to its public addresses "
                "with the commands above",
                REFUSED,
                [f"on {name}: {' '.join(each)}" for name, each in commands.items()],
            )
        ((name, command),) = commands.items()
        cluster = (await self.client.version()).cluster_name
        shell = self.ssh.shell(machines[name], cluster, self.session.target.ssh)
        first = MachineInstaller(shell, self.session.say)
        self.session.say(f"{what}, so this runs on {name}: {' '.join(command)}")
        if await first.identity() != (name, cluster):
            message = f"{first.shell.destination} is not {name}. Run that command there yourself"
            raise CliError(message, REFUSED)
        await first.shell.require("cannot change its address", '"$@"', *command)


def path_problems(name: str, report: PathReport) -> Iterator[str]:
    if report.unreachable:
        yield f"{name} cannot reach {named(report.unreachable)}"
    hosts = " or ".join(report.tried) or report.host
    for member, ports in sorted(report.blocked.items()):
        if needed := ", ".join(str(p) for p in ports if p not in (_HOST_PORT, _HTTP_PORT)):
            yield f"the BBS member at {member} cannot reach {hosts} on these ports: {needed}"


async def require_tunnels(session: Session, client: "Client", name: str) -> None:
    """Wait until each other cell answers this one through its tunnel, which needs both ways."""
    cells = await client.cells.list()
    present = {each.cell.cell_id for each in cells if each.cell.state == Cell.PRESENT}
    if name not in present:  # it is not a cell, or its machine has no systemd to start it
        return
    deadline = session.clock.monotonic() + _TUNNELS_S
    while True:
        network = await client.network(name)
        own = [p for p in network.problems if p.cell_id == name and p.peer_cell_id in present]
        chosen = [each for each in own if is_intended(each)]
        unrouted = {each.cell_id for each in network.nodes if not routed_subnets(each)}
        waiting = present - unrouted - {name, *network.reached_cell_ids}
        waiting -= {each.peer_cell_id for each in chosen}
        has_none = any(each.cell_id == name and not each.subnets for each in network.nodes)
        if has_none or not waiting or session.clock.monotonic() > deadline:
            break
        await asyncio.sleep(_POLL_S)
    for each in peer_findings(chosen, network.nodes):
        session.say(f"warning: {each.text}. To fix, {each.fix}")
    if found := peer_findings((p for p in own if p.peer_cell_id in waiting), network.nodes):
        raise CliError(
            f"{name} has joined, but its tunnels do not work. Also check the provider's firewall. "
            "To repeat the test, run this command again",
            FAILED,
            [f"{each.text}. To fix, {each.fix}" for each in found],
        )
    if waiting and not has_none:
        what = f"the tunnels from {name} to {named(sorted(waiting))} are not confirmed"
        session.say(f"warning: {what}. Run diegod status")
