"""`diegod machine …`: sets up remote machines over SSH, and removes machines from the cluster."""

import shlex
from collections.abc import Sequence
from itertools import pairwise
from typing import Annotated

import typer

from diegod.cli.machine.init_remote import (
    IdOption,
    IgnoreCheckOption,
    PackageOption,
    SshOption,
    TargetArgument,
    checked_packages,
    init_machine,
)
from diegod.cli.machine.reboot import reboot_machines
from diegod.cli.machine.removal import put_out
from diegod.cli.machine.renew import renew
from diegod.cli.machine.set_address import set_address
from diegod.cli.machine.token import RoleOption, join_address, roles_of
from diegod.cli.remote.addresses import dialled_address, remember
from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.plugins import copy_plugins
from diegod.cli.remote.requirements import Requirement
from diegod.cli.remote.ssh_flags import SshFlags, shell_of
from diegod.cli.terminal.asking import YesOption
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.models.network.host_port import canonical_host
from diegod.security.hosts import is_loopback, split_address

app = command_group("Set up machines over SSH, or remove and revoke them.")

_TTL_S = 600

verb(app, "init")(init_machine)


@verb(app, "add")
async def add(
    session: Session,
    target: TargetArgument,
    role: RoleOption = None,
    package: PackageOption = None,
    id_: IdOption = "",
    zone: Annotated[
        str,
        typer.Option(
            "--zone", help="Availability zone of the machine. Instances are spread across zones."
        ),
    ] = "",
    ssh: SshOption = "ssh",
    ignore: IgnoreCheckOption = None,
    join_options: Annotated[
        str,
        typer.Option(
            "--join-options",
            metavar="TEXT",
            help="Additional options for diegod join on the machine.",
        ),
    ] = "",
) -> None:
    """Add a machine to the cluster over SSH.

    Installs diegod and its programs if necessary, tests the paths to and from the other machines,
    and runs diegod join. Your SSH configuration applies, and ssh prompts for passwords and host
    keys as usual. The join token is valid for one machine and ten minutes, and is sent through
    ssh's standard input. You can run the command again after an interruption, or to reinstall a
    removed package.

    Examples:
        diegod machine add root@10.0.0.2
    """
    from diegod.cli.machine.join_paths import JoinPaths, require_tunnels

    machine = MachineInstaller(shell_of(target, ssh), session.say)
    roles, packages = roles_of(role), checked_packages(package)
    options = [*(["--id", id_] if id_ else []), *shlex.split(join_options)]
    async with session.client() as client:
        cluster = (await client.version()).cluster_name
        address = await join_address(session, client)
    if is_loopback(split_address(address)[0]):
        raise CliError(
            f"the cluster's address {address} is a loopback address, which the new machine cannot "
            "reach. Use a context with a member's own address. If the member has none, run "
            "diegod machine set-address on its machine",
            USAGE,
        )
    await machine.describe()
    is_packaged = bool(packages) or not machine.has_other_installation
    if is_packaged:
        machine.check_requirements(await _with_router(session, roles), packages, ignore or ())
        await machine.install_new(packages)
    async with session.client() as client:
        if is_packaged:
            await copy_plugins(client, machine, ssh, session.say)
        cause = f"diegod machine add {target}"
        token, made = await client.machines.create_token(
            roles, ttl_s=_TTL_S, zone=zone, cause=cause
        )
        dialled, has_joined = await dialled_address(machine), False
        tests_paths = Requirement.PATHS not in (ignore or ())
        try:
            if tests_paths and not (is_packaged and "has_joined" in machine.facts):
                paths = JoinPaths(
                    session=session,
                    client=client,
                    machine=machine.shell,
                    as_root=is_packaged,
                    ssh=SshFlags(ssh=ssh),
                    token=token,
                    roles=roles,
                    host=_chosen_host(options),
                    public_host=dialled,
                )
                options = ["--host", (await paths.check()).host, *options]
            address = await join_address(session, client)
            command = ["diegod", "join", address, "--token-file", "-", *options]
            has_joined = await machine.set_up(command, stdin=token, is_packaged=is_packaged)
        finally:
            if not has_joined:
                await client.machines.revoke_token(made.token_id, "the machine did not join")
        if has_joined:
            tokens = await client.machines.tokens()
            name = next(each.node_ids[0] for each in tokens if each.token_id == made.token_id)
        else:
            name = await _resume(session, machine, cluster)
        await remember(session, client, machine, name, dialled)
        if tests_paths:
            await require_tunnels(session, client, name)
    if has_joined:
        session.say(f"{target} joined the cluster. To list the cells: diegod cell ls")


def _chosen_host(options: Sequence[str]) -> str:
    words = [part for each in options for part in each.split("=", 1)]
    return canonical_host(dict(pairwise(words)).get("--host", ""))


async def _resume(session: Session, machine: MachineInstaller, cluster: str) -> str:
    """Start a machine that has joined before, and return its node ID."""
    name, own = await machine.identity()
    what = f"{machine.shell.destination} is already {name} of cluster {own}"
    if own != cluster:
        raise CliError(what, REFUSED)
    session.say(what)
    await machine.start_units()
    return name


@verb(app, "probe", hidden=True)
async def probe(session: Session) -> None:
    """Test this machine's paths, for diegod machine add."""
    from diegod.cli.machine.join_paths import answer_query

    await answer_query(session)


async def _with_router(session: Session, roles: list[str]) -> list[str]:
    """Add the role router if the cluster runs one in each cell."""
    async with session.client() as client:
        stored = await client.settings.list("cell.router")
    if "cell" in roles and any("true" in each.values for each in stored):
        return [*roles, "router"]
    return roles


@verb(app, "rm")
async def rm(
    session: Session,
    name: Annotated[
        str,
        typer.Argument(metavar="MACHINE", help="Node ID, which is also its cell ID and member ID."),
    ],
    yes: YesOption = False,
) -> int:
    """Remove a machine and revoke its certificates.

    Removes its BBS member and its cell. The machine can be offline. It can join again with a new
    token (diegod join).
    """
    async with session.client() as client:
        return await put_out(session, client, name, yes=yes)


verb(app, "set-address")(set_address)
verb(app, "reboot")(reboot_machines)
verb(app, "renew")(renew)
