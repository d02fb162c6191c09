"""`diegod machine reboot`: checks the machines, prints the plan, and reboots them in turn."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.ssh_flags import SshFlags, local_node
from diegod.cli.rolling.drain_rules import unmovable_instances
from diegod.cli.rolling.options import STABLE_S, IgnoreOption, StableOption
from diegod.cli.rolling.reboot import RollingReboot
from diegod.cli.rolling.rules import in_order, is_needed_for_api
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, REFUSED, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.status.workload_texts import instance_ref
from diegod.views.brain_view import read_rows
from diegod.views.cluster_health import ClusterHealth, read_health
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.scheduler.core.snapshot import ClusterSnapshot


@dataclass(frozen=True)
class PlannedReboot:
    node_id: str
    roles: list[str]
    ssh: str
    unavailable: list[str]


_VIEW: RecordView[PlannedReboot] = RecordView(
    columns=[
        Column("MACHINE", lambda each: each.node_id),
        Column("ROLES", lambda each: ",".join(each.roles)),
        Column("SSH", lambda each: each.ssh),
        Column("UNAVAILABLE", lambda each: ", ".join(each.unavailable) or "nothing"),
    ],
    name=lambda each: each.node_id,
    form=asdict,
)


async def reboot_machines(
    session: Session,
    ssh: SshFlags,
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[MACHINE]...", help="Node IDs of the machines.")
    ] = None,
    all_: Annotated[bool, typer.Option("--all", help="Reboot all machines.")] = False,
    ignore: IgnoreOption = None,
    stable_s: StableOption = STABLE_S,
    wait_s: Annotated[
        float,
        duration_option(
            "--wait-timeout",
            "How long to wait for each drain, each boot, and health afterwards (default: 10m).",
        ),
    ] = 600,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Check the machines and print the plan only.")
    ] = False,
    yes: YesOption = False,
) -> None:
    """Reboot machines over SSH, one at a time.

    Moves each machine's instances, replicated volumes and BBS leadership away, waits for its tasks,
    reboots it, and waits for health. First lists what will be unavailable, such as an instance with
    a plain volume. Stops at the first problem.

    Examples:
        diegod machine reboot m2
        diegod machine reboot --all
    """
    if bool(names) == all_:
        raise CliError("specify either the machines to reboot, or --all", USAGE)
    named = ssh.named_machines()
    async with session.client() as client:
        rolling = RollingReboot(
            session=session, client=client, ignored=ignore or (), stable_s=stable_s, wait_s=wait_s
        )
        health = await read_health(client)
        known = named | machines_of(health)
        if unknown := sorted(set(names or ()) - known.keys()):
            message = f"the cluster has no machine {unknown[0]}. It has: {', '.join(sorted(known))}"
            raise CliError(message, NOT_FOUND)
        chosen = in_order(
            (known[each] for each in set(names or known)), health.status.bbs.leader_id
        )
        await rolling.require_health(health)
        machines = await _prepare(rolling, ssh, chosen, health)
        if dry_run:
            return
        if not is_agreed("Reboot these machines, in this order?", yes=yes):
            raise CliError("nothing was changed", FAILED)
        await _reboot_in_turn(rolling, machines)


async def _prepare(
    rolling: RollingReboot, ssh: SshFlags, chosen: Sequence[ClusterMachine], health: ClusterHealth
) -> list[MachineInstaller]:
    """Check all machines, and print the plan."""
    session, machines, plan = rolling.session, [], []
    cluster = (await rolling.client.version()).cluster_name
    snapshot = await read_rows(rolling.client)
    for each in chosen:
        name = each.node_id
        if local_node() == (cluster, name):
            raise CliError(
                f"this command runs on {name}, so it could not continue after that machine's "
                "reboot. Run it on another computer, or specify only other machines",
                REFUSED,
            )
        _check_cordon(session, snapshot, name)
        machines.append(
            machine := MachineInstaller(ssh.shell(each, cluster, session.target.ssh), session.say)
        )
        await machine.prepare_reboot(cluster)
        unavailable = [*_unavailable(each, health, snapshot)]
        plan.append(PlannedReboot(name, each.roles, machine.shell.destination, unavailable))
    print_rows(session, _VIEW, plan)
    sys.stdout.flush()
    return machines


def _check_cordon(session: Session, snapshot: "ClusterSnapshot", name: str) -> None:
    if name in snapshot.cells and snapshot.cells[name].cordoned:
        fix = f"diegod cell uncordon {name}"
        if any(row.cell_id == name for row in snapshot.instances.values()):
            message = f"{name} is cordoned, so its instances could not start there again"
            raise CliError(f"{message}. Drain it completely, or run: {fix}", REFUSED)
        session.say(f"note: {name} stays cordoned. To return it to service: {fix}")


def _unavailable(
    machine: ClusterMachine, health: ClusterHealth, snapshot: "ClusterSnapshot"
) -> Iterator[str]:
    if is_needed_for_api(health.status.bbs, machine.node_id):
        yield "the API"
    if "router" in machine.roles:
        routers = sum("router" in each.roles for each in machines_of(health).values())
        yield "routes at its own address" if routers > 1 else "all routes"
    yield from sorted(map(instance_ref, unmovable_instances(snapshot, machine.node_id)))


async def _reboot_in_turn(rolling: RollingReboot, machines: Sequence[MachineInstaller]) -> None:
    say = rolling.session.say
    try:
        for machine in machines:
            await rolling.reboot(machine)
    except BaseException:
        if left := " ".join(each.shell.node_id for each in machines[len(rolling.rebooted) :]):
            say(f"stopped. To continue when the cluster is healthy: diegod machine reboot {left}")
        raise
    say(f"rebooted: {', '.join(rolling.rebooted)}")
    if rolling.has_drained:
        say("to spread the instances over the cells again: diegod rebalance run")
