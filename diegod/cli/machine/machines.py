"""`diegod machine …`: adds remote machines over SSH, and removes machines from the cluster."""

import shlex
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.machine.removal import put_out
from diegod.cli.machine.set_address import set_address
from diegod.cli.machine.token import RoleOption, roles_of
from diegod.cli.terminal.asking import YesOption
from diegod.cli.terminal.errors import FAILED, NO_ANSWER, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.security.hosts import is_loopback, split_address

app = command_group("Add machines over SSH, or remove and revoke them.")

_TTL_S = 600
_NO_PROGRAM = 127
_NO_CONNECTION = 255  # ssh's own
_INSTALL = (
    'set -e; file=$(mktemp --suffix=.deb); trap \'rm -f "$file"\' EXIT; cat >"$file"; '
    'chmod 644 "$file"; apt-get install -qq -y --no-remove "$file" >&2'
)


@verb(app, "add")
async def add(
    session: Session,
    target: Annotated[
        str, typer.Argument(metavar="root@HOST", help="SSH destination of the machine.")
    ],
    role: RoleOption = None,
    package: Annotated[
        Path | None,
        typer.Option(
            "--package", metavar="FILE", help="Debian package (.deb) of diegod to install first."
        ),
    ] = None,
    id_: Annotated[
        str,
        typer.Option(
            "--id", metavar="NAME", help="Node ID of the machine (default: its host name)."
        ),
    ] = "",
    zone: Annotated[
        str,
        typer.Option(
            "--zone", help="Availability zone of the machine. Instances are spread across zones."
        ),
    ] = "",
    ssh: Annotated[
        str, typer.Option("--ssh", metavar="COMMAND", help='SSH command, such as "ssh -p 2222".')
    ] = "ssh",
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

    Installs diegod if --package is given, then runs diegod join on the machine. Your SSH
    configuration applies, and ssh prompts for passwords and host keys as usual. The join token is
    valid for one machine and ten minutes, and is sent through ssh's standard input.

    Examples:
        diegod machine add root@10.0.0.2 --package diegod.deb
    """
    if target.startswith("-"):
        raise CliError(f'"{target}" is not a valid SSH destination. Use USER@HOST', USAGE)
    way = [*shlex.split(ssh), "--", target]
    address = session.target.addresses[0]
    if is_loopback(split_address(address)[0]):
        raise CliError(
            f"the cluster's address {address} is a loopback address, which the new machine cannot "
            "reach. Use a context with a member's own address. If the member has none, run "
            "diegod machine set-address on its machine",
            USAGE,
        )
    if package is not None:
        _install(session, way, package)
    async with session.client() as client:
        token, made = await client.machines.create_token(
            roles_of(role), ttl_s=_TTL_S, zone=zone, cause=f"diegod machine add {target}"
        )
        address = client.connection.responding() or address
        command = ["diegod", "join", address, "--token-file", "-"]
        command += ["--id", id_] if id_ else []
        status = _run(way, [*command, *shlex.split(join_options)], token.encode())
        if status:
            await client.machines.revoke_token(made.token_id, "the machine failed to join")
            raise _failure(target, status)
    session.say(f"{target} joined the cluster. To list the cells: diegod cell ls")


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


def _install(session: Session, way: Sequence[str], package: Path) -> None:
    try:
        content = package.read_bytes()
    except OSError as error:
        raise CliError(f"--package {package}: {error.strerror}", USAGE) from None
    session.say(f"installing {package.name} on the machine")
    if status := _run(way, ["sh", "-c", _INSTALL], content):
        raise _failure(way[-1], status)


def _run(way: Sequence[str], command: Sequence[str], given: bytes) -> int:
    """Run a command over SSH, with its output and ssh's prompts on this terminal."""
    try:
        done = subprocess.run([*way, shlex.join(command)], input=given, check=False)
    except OSError as error:
        raise CliError(f"{way[0]}: {error.strerror}. Install the OpenSSH client", FAILED) from None
    return done.returncode


def _failure(target: str, status: int) -> CliError:
    if status == _NO_CONNECTION:
        return CliError(f"cannot connect to {target} over SSH (see the error above)", NO_ANSWER)
    if status == _NO_PROGRAM:
        return CliError(
            f"diegod is not installed on {target}. Install it with --package FILE.deb", FAILED
        )
    return CliError(f"{target} failed to join (see the error above)", FAILED)
