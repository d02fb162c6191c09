"""`diegod machine …`: sets up remote machines over SSH, and removes machines from the cluster."""

import shlex
from contextlib import suppress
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
from diegod.cli.machine.token import RoleOption, roles_of
from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.ssh_flags import shell_of
from diegod.cli.terminal.asking import YesOption
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.models.errors import DomainError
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

    Installs diegod and its programs if necessary, then runs diegod join on the machine. Your SSH
    configuration applies, and ssh prompts for passwords and host keys as usual. The join token is
    valid for one machine and ten minutes, and is sent through ssh's standard input. You can run
    the command again after an interruption, or to reinstall a removed package.

    Examples:
        diegod machine add root@10.0.0.2
    """
    machine = MachineInstaller(shell_of(target, ssh), session.say)
    address = session.target.addresses[0]
    if is_loopback(split_address(address)[0]):
        raise CliError(
            f"the cluster's address {address} is a loopback address, which the new machine cannot "
            "reach. Use a context with a member's own address. If the member has none, run "
            "diegod machine set-address on its machine",
            USAGE,
        )
    roles, packages = roles_of(role), checked_packages(package)
    options = [*(["--id", id_] if id_ else []), *shlex.split(join_options)]
    async with session.client() as client:
        cluster = (await client.version()).cluster_name
    await machine.describe()
    is_packaged = bool(packages) or not machine.has_other_installation
    if is_packaged:
        machine.check_requirements(await _with_router(session, roles), packages, ignore or ())
        await machine.install_new(packages)
    async with session.client() as client:
        cause = f"diegod machine add {target}"
        token, made = await client.machines.create_token(
            roles, ttl_s=_TTL_S, zone=zone, cause=cause
        )
        address = client.connection.responding() or address
        command, has_joined = ["diegod", "join", address, "--token-file", "-", *options], False
        try:
            has_joined = await machine.set_up(command, stdin=token, is_packaged=is_packaged)
        finally:
            if not has_joined:
                await client.machines.revoke_token(made.token_id, "the machine did not join")
    if has_joined:
        session.say(f"{target} joined the cluster. To list the cells: diegod cell ls")
        return
    name, own = await machine.identity()
    if own != cluster:
        raise CliError(f"{target} is already {name} of cluster {own}", REFUSED)
    session.say(f"{target} is already {name} of cluster {cluster}")
    await machine.start_units()


async def _with_router(session: Session, roles: list[str]) -> list[str]:
    """Add the role router if the cluster runs one in each cell."""
    with suppress(DomainError):  # earlier releases do not have this setting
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
