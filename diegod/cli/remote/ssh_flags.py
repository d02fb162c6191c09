"""The options that specify how a command reaches the machines of a cluster."""

import os
import shlex
import shutil
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.remote.inventory import ClusterMachine
from diegod.cli.remote.shell import MachineShell
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ConfigError
from diegod.config.load import load_settings

#: ssh uses the first value of an option, so those in --ssh override these.
_TIMEOUTS = ("-o", "ConnectTimeout=15", "-o", "ServerAliveInterval=15")


@dataclass(frozen=True)
class SshFlags:
    heading: ClassVar = "SSH"

    user: Annotated[
        str,
        typer.Option(
            "--user", metavar="NAME", help="SSH user: root, or a user with passwordless sudo."
        ),
    ] = "root"
    host: Annotated[
        list[str] | None,
        typer.Option(
            "--host",
            metavar="MACHINE=[USER@]HOST",
            help="SSH destination of a machine (repeatable; default: its address in the cluster, "
            "or its node ID if it is only a router or a brain).",
        ),
    ] = None
    ssh: Annotated[
        str, typer.Option("--ssh", metavar="COMMAND", help='SSH command, such as "ssh -J bastion".')
    ] = "ssh"

    def named_machines(self) -> dict[str, ClusterMachine]:
        """Return the machines of --host, which the cluster may not list."""
        machines = {}
        for text in self.host or ():
            name, _, host = text.partition("=")
            if not name or not host:
                raise CliError(f'--host "{text}": use MACHINE=HOST or MACHINE=USER@HOST', USAGE)
            machines[name] = ClusterMachine(name, host)
        return machines

    def shell(self, machine: ClusterMachine, cluster: str) -> MachineShell:
        named = self.named_machines().get(machine.node_id)
        if named is None and local_node() == (cluster, machine.node_id):
            return MachineShell(machine.node_id)
        host = (named or machine).host or machine.node_id
        destination = host if "@" in host else f"{self.user}@{host}"
        return shell_of(destination, self.ssh, machine.node_id)


def shell_of(destination: str, ssh: str, node_id: str = "") -> MachineShell:
    """`ssh` is the value of --ssh. A machine without a node ID is named by its destination."""
    if not node_id and destination[:1] in ("", "-"):
        raise CliError(f'"{destination}" is not a valid SSH destination. Use USER@HOST', USAGE)
    try:
        program, *options = shlex.split(ssh)
    except ValueError:
        raise CliError("--ssh is empty, or has an unclosed quotation mark", USAGE) from None
    if shutil.which(program) is None:
        raise CliError(f"{program} was not found. Install the OpenSSH client", FAILED)
    return MachineShell(node_id or destination, (program, *options, *_TIMEOUTS, "--", destination))


def local_node() -> tuple[str, str] | None:
    """Return this machine's cluster name and node ID, if it has valid settings."""
    try:
        settings = load_settings(DEFAULT_FILE, os.environ).settings
    except (ConfigError, OSError):
        return None
    return settings.cluster.name, settings.node.id
