"""The options that specify how a command reaches the machines of a cluster."""

import os
import re
import shlex
import shutil
import sys
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.remote.inventory import ClusterMachine
from diegod.cli.remote.shell import MachineShell
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ConfigError
from diegod.config.load import load_settings
from diegod.models.settings.keys import SSH, normal_destination

#: An option of ssh that names a file, with its value.
_FILE_OPTION = re.compile(r"(-[iF]|(?:-o)?(?i:\w+File)=)(.+)")


@dataclass(frozen=True)
class SshFlags:
    heading: ClassVar = "SSH"

    user: Annotated[
        str,
        typer.Option(
            "--user",
            metavar="NAME",
            help="SSH user: root, or a user with sudo (default: the remembered one, or root).",
        ),
    ] = ""
    host: Annotated[
        list[str] | None,
        typer.Option(
            "--host",
            metavar="MACHINE=[USER@]HOST",
            help="SSH destination of a machine (repeatable; default: the remembered one, its "
            "address in the cluster, or its node ID).",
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

    def shell(
        self, machine: ClusterMachine, cluster: str, saved: tuple[str, ...] = ()
    ) -> MachineShell:
        """`saved` is the context's ssh command, which is the default for its own destination."""
        named = self.named_machines().get(machine.node_id)
        if named is None and local_node() == (cluster, machine.node_id):
            return MachineShell(machine.node_id)
        host = (named or machine).host or machine.node_id
        destination = host if "@" in host else f"{self.user or 'root'}@{host}"
        if machine.ssh and named is None:
            destination = self._remembered(machine, host)
        if saved[-1:] == (destination,) and self.ssh == SshFlags.ssh:
            return MachineShell(machine.node_id, saved)
        return shell_of(destination, self.ssh, machine.node_id)

    def _remembered(self, machine: ClusterMachine, host: str) -> str:
        """Return the stored SSH destination.

        It is validated again, because a compromised member must not run commands here.
        """
        try:
            scheme, slashes, rest = normal_destination(machine.ssh).rpartition("//")
            user, _, stored_host = rest.rpartition("@")
            login = "@".join(filter(None, (self.user or user, stored_host or host)))
            return normal_destination(scheme + slashes + login)
        except ValueError as error:
            raise CliError(f"the setting {SSH}{machine.node_id}: {error}", FAILED) from None


def split_command(text: str, *, is_windows: bool = sys.platform == "win32") -> list[str]:
    """Split a command line. On Windows, a backslash separates directories. Raises ValueError."""
    words = shlex.shlex(text, posix=True)
    words.whitespace_split, words.commenters = True, ""
    if is_windows:
        words.escape = ""
    return list(words)


def shell_of(destination: str, ssh: str, node_id: str = "") -> MachineShell:
    """Return a machine's shell.

    `ssh` is the value of --ssh. A machine without a node ID is named by its destination.
    """
    if not node_id and destination[:1] in ("", "-"):
        raise CliError(f'"{destination}" is not a valid SSH destination. Use USER@HOST', USAGE)
    try:
        program, *options = split_command(ssh)
    except ValueError:
        raise CliError("--ssh is empty, or has an unclosed quotation mark", USAGE) from None
    if shutil.which(program) is None:
        raise CliError(f"{program} was not found. Install the OpenSSH client", FAILED)
    command = _with_absolute_paths(program, options)
    return MachineShell(node_id or destination, (*command, destination))


def _with_absolute_paths(program: str, options: list[str]) -> list[str]:
    """Return an ssh command that works in any directory, as that of a context must."""

    def absolute(previous: str, word: str) -> str:
        found = _FILE_OPTION.fullmatch(previous + word if previous in ("-i", "-F") else word)
        if found and os.path.isfile(found[2]):
            return word.removesuffix(found[2]) + os.path.abspath(found[2])
        return word

    program = os.path.abspath(program) if os.path.dirname(program) else program
    return [program, *map(absolute, [program, *options], options)]


def local_node() -> tuple[str, str] | None:
    """Return this machine's cluster name and node ID, if it has valid settings."""
    try:
        settings = load_settings(DEFAULT_FILE, os.environ).settings
    except (ConfigError, OSError):
        return None
    return settings.cluster.name, settings.node.id
