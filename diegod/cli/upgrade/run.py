"""`diegod upgrade run`: upgrades the machines of a cluster over SSH."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from diegod import __version__
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.package_files import require_package
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.rolling.options import STABLE_S, IgnoreOption, StableOption
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import DONE, FAILED, NOT_FOUND, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.cli.upgrade.check import cluster_findings
from diegod.cli.upgrade.encryption import await_encryption
from diegod.cli.upgrade.findings import NOTE, REFUSES
from diegod.cli.upgrade.group import app
from diegod.cli.upgrade.packages import replacement_of_this_program, run_unpacked
from diegod.cli.upgrade.rolling import RollingUpgrade
from diegod.models.hints.printable import one_line
from diegod.views.cluster_health import ClusterHealth, read_health
from diegod.views.tables import Column, RecordView


@verb(app, "run")
async def run(
    session: Session,
    ssh: SshFlags,
    packages: Annotated[
        list[Path] | None,
        typer.Argument(
            metavar="[FILE]...",
            help="Debian package of the new version, one for each architecture and Python version "
            "(default: each machine builds this client's version).",
        ),
    ] = None,
    skip: Annotated[
        list[str] | None,
        typer.Option("--skip", metavar="MACHINE", help="Do not upgrade this machine (repeatable)."),
    ] = None,
    ignore: IgnoreOption = None,
    stable_s: StableOption = STABLE_S,
    wait_s: Annotated[
        float,
        duration_option(
            "--wait-timeout", "How long to wait for health after each machine (default: 5m)."
        ),
    ] = 300,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Check all machines, but install nothing.")
    ] = False,
    yes: YesOption = False,
) -> int:
    """Upgrade all machines over SSH, one at a time.

    Checks every machine first. Then upgrades the BBS followers, the leader, the cells and the
    routers, and waits for health after each. Stops at the first problem; run it again to continue.
    Containers keep running, except that each replicated volume first moves off the machine, which
    restarts its instances. Afterwards, container traffic between public addresses changes to
    WireGuard, and the command reports the machines that cannot use it. Finally, it lists the
    databases that need `diegod db update` for newer tools.

    Examples:
        # Upgrade the cluster to the version of this client
        diegod upgrade run
        diegod upgrade run diegod_0.7.0_py3.13_amd64.deb --user admin --host r1=10.0.0.9
    """
    packages = packages or []
    ssh.named_machines()  # reports an invalid --host before anything else happens
    for package in packages:
        require_package(package)
    if replacement := replacement_of_this_program(packages):
        return run_unpacked(replacement, sys.argv[1:])
    async with session.client() as client:
        upgrade = RollingUpgrade(
            session=session,
            client=client,
            packages=packages,
            ssh=ssh,
            skipped=skip or (),
            ignored=ignore or (),
            stable_s=stable_s,
            wait_s=wait_s,
        )
        try:
            health = await _check_cluster(upgrade)
            pending = await upgrade.prepare(health)
            _print_plan(upgrade, pending)
            if pending and not dry_run:
                await _confirm_and_run(upgrade, yes=yes)
            if not dry_run:
                # These are slow to import.
                from diegod.cli.upgrade.databases import report_outdated_databases
                from diegod.deploy.git.poller import update_pollers

                await update_pollers(session, client)
                await await_encryption(session, client, health, wait_s)
                await report_outdated_databases(session, session.patient(client))
        finally:
            await upgrade.remove_copies()
    return DONE


async def _check_cluster(upgrade: RollingUpgrade) -> ClusterHealth:
    health = await read_health(upgrade.client)
    machines = machines_of(health)
    if unknown := sorted(set(upgrade.skipped) - machines.keys()):
        raise CliError(f"--skip {unknown[0]}: the cluster has no such machine", NOT_FOUND)
    blocking = []
    for each in await cluster_findings(upgrade.client):
        line = one_line(f"{each.check}: {each.finding}" + (f"; {each.cure}" if each.cure else ""))
        if each.state == REFUSES:
            blocking.append(line)
        elif each.state == NOTE:
            upgrade.session.say(f"note: {line}")
    if blocking:
        raise CliError(f"the cluster cannot be upgraded to {__version__}", FAILED, blocking)
    await upgrade.require_health(health)
    return health


def _print_plan(upgrade: RollingUpgrade, pending: list[ClusterMachine]) -> None:
    installers = upgrade.installers
    view: RecordView[ClusterMachine] = RecordView(
        columns=[
            Column("MACHINE", lambda each: each.node_id),
            Column("ROLES", lambda each: ",".join(each.roles)),
            Column("VERSION", lambda each: installers[each.node_id].version),
            Column("SSH", lambda each: installers[each.node_id].shell.destination),
        ],
        name=lambda each: each.node_id,
        form=lambda each: {
            "node_id": each.node_id,
            "roles": each.roles,
            "version": installers[each.node_id].version,
            "ssh": installers[each.node_id].shell.destination,
        },
        nothing=f"nothing to upgrade: the checked machines already have {__version__}",
    )
    print_rows(upgrade.session, view, pending)
    sys.stdout.flush()


async def _confirm_and_run(upgrade: RollingUpgrade, *, yes: bool) -> None:
    if not is_agreed(f"Upgrade these machines to {__version__}, in this order?", yes=yes):
        raise CliError("nothing was changed", FAILED)
    try:
        await upgrade.run()
    except BaseException:
        done = ", ".join(upgrade.upgraded) or "none"
        upgrade.session.say(f"the upgrade stopped (installed: {done}). Run it again to continue")
        raise
    if (member := await upgrade.client.bbs_status()).saved_before_upgrade:
        upgrade.session.say(
            "each upgraded BBS member retains its earlier store for a week. On "
            f"{member.member_id}: {member.saved_before_upgrade}"
        )
    skipped = f"; skipped: {', '.join(upgrade.skipped)}" if upgrade.skipped else ""
    upgrade.session.say(f"upgraded to {__version__}: {', '.join(upgrade.upgraded)}{skipped}")
    if count := len(upgrade.interrupted):
        upgrade.session.say(f"warning: instances that stopped unexpectedly: {count} (see above)")
