"""Changes the plugins of several machines: stages all of them, then activates one at a time."""

from collections.abc import Awaitable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

import typer

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import machines_of
from diegod.cli.remote.plugins import call_store
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.rolling.options import STABLE_S, IgnoreOption, StableOption
from diegod.cli.rolling.restart import RollingRestart
from diegod.cli.rolling.rules import in_order
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.models.hints.printable import one_line
from diegod.views.cluster_health import read_health

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class PluginMachineFlags:
    heading: ClassVar = "Machines"

    machine: Annotated[
        list[str] | None,
        typer.Option(
            "--machine", metavar="MACHINE", help="Use only this machine (repeatable; default: all)."
        ),
    ] = None
    skip: Annotated[
        list[str] | None,
        typer.Option("--skip", metavar="MACHINE", help="Omit this machine (repeatable)."),
    ] = None

    async def connect(
        self, session: Session, client: "Client", ssh: SshFlags
    ) -> list[MachineInstaller]:
        """Return the chosen machines in the order of an upgrade."""
        health, cluster = await read_health(client), (await client.version()).cluster_name
        known = ssh.named_machines() | machines_of(health)
        if unknown := sorted({*(self.machine or ()), *(self.skip or ())} - known.keys()):
            message = f"the cluster has no machine {unknown[0]}. It has: {', '.join(sorted(known))}"
            raise CliError(message, NOT_FOUND)
        chosen = [known[name] for name in {*(self.machine or known)} - {*(self.skip or ())}]
        if not chosen:
            raise CliError("--skip omits every machine", USAGE)
        machines = []
        for each in in_order(chosen, health.status.bbs.leader_id):
            machines.append(
                MachineInstaller(ssh.shell(each, cluster, session.target.ssh), session.say)
            )
            await call_store(machines[-1].shell, "list")  # fails without a recent package
            await machines[-1].require_identity(cluster)
        return machines


@dataclass(frozen=True)
class PluginRestartFlags:
    heading: ClassVar = "Restarts"

    ignore: IgnoreOption = None
    stable_s: StableOption = STABLE_S
    wait_s: Annotated[
        float,
        duration_option(
            "--wait-timeout", "How long to wait for health after each machine (default: 5m)."
        ),
    ] = 300
    yes: YesOption = False


@dataclass
class PluginRollout:
    session: Session
    client: "Client"
    flags: PluginRestartFlags
    #: The reply of each machine that has a staged set.
    pending: dict[MachineInstaller, dict[str, Any]] = field(default_factory=dict)

    async def stage(
        self, machine: MachineInstaller, step: Awaitable[dict[str, Any]]
    ) -> dict[str, Any]:
        self.session.say(f"{machine.shell.node_id}: checking")
        reply = await step
        if "set" in reply:
            self.pending[machine] = reply
        else:
            self.session.say(f"{machine.shell.node_id}: no change")
        return reply

    async def activate(self, cause: str, result: str) -> None:
        rolling = RollingRestart(
            session=self.session,
            client=self.client,
            operation="restart",
            cause=cause,
            ignored=self.flags.ignore or (),
            stable_s=self.flags.stable_s,
            wait_s=self.flags.wait_s,
        )
        if names := [each.shell.node_id for each, reply in self.pending.items() if reply["units"]]:
            await rolling.require_health(await read_health(self.client))
            question = f"Restart diegod on {', '.join(names)}, one at a time?"
            if not is_agreed(question, yes=self.flags.yes):
                raise CliError("nothing was changed", FAILED)
        finished: list[str] = []
        for machine, reply in [*self.pending.items()]:
            name = machine.shell.node_id
            action = partial(call_store, machine.shell, "activate", reply["set"])
            if reply["units"]:
                self.session.say(one_line(f"{name}: restarting {', '.join(reply['units'])}"))
                await rolling.restart(machine, action, finished)
            else:
                await action()
            del self.pending[machine]
            finished.append(name)
            self.session.say(f"{name}: {result}")

    async def aclose(self) -> None:
        """Remove the staged sets. If that fails, the next change removes them."""
        for machine in self.pending:
            with suppress(CliError):
                await call_store(machine.shell, "clean")
