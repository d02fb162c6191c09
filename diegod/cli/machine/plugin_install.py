"""`diegod plugin install`, `rm` and `status`: manage the plugins of a cluster's machines."""

import hashlib
import tempfile
from contextlib import aclosing
from pathlib import Path
from typing import Annotated, Any

import typer

from diegod.cli.machine.plugin_rollout import PluginMachineFlags, PluginRestartFlags, PluginRollout
from diegod.cli.remote.plugin_source import pack_plugin
from diegod.cli.remote.plugins import call_store, cluster_plugins, stage_installation
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.models.settings.keys import PLUGIN, declared_key, package_name
from diegod.views.tables import Column, RecordView

_VIEW: RecordView[dict[str, Any]] = RecordView(
    columns=[
        Column("MACHINE", lambda row: row["machine"]),
        Column("PACKAGE", lambda row: row["package"]),
        Column("VERSION", lambda row: row["version"]),
        Column("PROVIDES", lambda row: ",".join(row["provides"])),
        Column("NEW MACHINES", lambda row: "yes" if row["on_new_machines"] else "no"),
        Column("SOURCE", lambda row: row["origin"]),
        Column("SHA-256", lambda row: row["digest"], wide=True),
    ],
    name=lambda row: f"{row['machine']}/{row['package']}",
    form=dict,
    nothing="no plugin packages. To add one: diegod plugin install",
)


async def install(
    session: Session,
    source: Annotated[
        str,
        typer.Argument(
            metavar="SOURCE",
            help="A wheel, a directory, a Git URL with optional @REF and #subdirectory=PATH, or "
            "gvisor.",
        ),
    ],
    chosen: PluginMachineFlags,
    restarts: PluginRestartFlags,
    ssh: SshFlags,
) -> None:
    """Install or update a plugin on machines over SSH.

    Every machine first builds the plugin and checks that it loads. Then the roles that use it
    restart, one machine at a time, as in diegod upgrade run. Without --machine, diegod machine add
    also installs it on new machines. A plugin runs as root, so install only code that you trust.

    Examples:
        diegod plugin install ./diegod-sandbox
        diegod plugin install https://git.example.com/acme/diegod-zfs@v1.2 --machine m2
    """
    cause = "diegod plugin install"
    with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
        pack_plugin(source, archive := Path(scratch, "plugin.tar.gz"))
        async with (
            session.client() as client,
            aclosing(PluginRollout(session, client, restarts)) as rollout,
        ):
            names = set()
            for machine in await chosen.connect(session, client, ssh):
                reply = await rollout.stage(machine, stage_installation(machine, archive))
                names.add(str(reply.get("name")))
            name, *others = sorted(names)
            if others or declared_key(PLUGIN + name) is None:
                message = f"the machines built {' and '.join(sorted(names))}"
                raise CliError(f"{message}. Use one package name of up to 64 characters", FAILED)
            await rollout.activate(cause, f"installed {name}")
            if not chosen.machine:
                digest = hashlib.sha256(archive.read_bytes()).hexdigest()
                await client.settings.set(PLUGIN + name, [digest], cause=cause)
                session.say(f"`diegod machine add` will also install {name}")


async def remove(
    session: Session,
    packages: Annotated[
        list[str],
        typer.Argument(
            metavar="PACKAGE...", help="Package name, as shown by diegod plugin status."
        ),
    ],
    chosen: PluginMachineFlags,
    restarts: PluginRestartFlags,
    ssh: SshFlags,
) -> None:
    """Remove plugins from machines over SSH.

    Restarts the roles that have loaded them, one machine at a time. Fails if a machine's settings
    still use one. Without --machine, new machines do not get them.
    """
    names, cause = sorted({*map(package_name, packages)}), "diegod plugin rm"
    async with (
        session.client() as client,
        aclosing(PluginRollout(session, client, restarts)) as rollout,
    ):
        machines = await chosen.connect(session, client, ssh)
        recorded = set() if chosen.machine else {*await cluster_plugins(client)}
        known = recorded.union(*[await call_store(each.shell, "list") for each in machines])
        if unknown := [name for name in names if name not in known]:
            message = f"the package {unknown[0]} is not installed"
            raise CliError(f"{message}. Installed: {', '.join(sorted(known)) or 'none'}", NOT_FOUND)
        for machine in machines:
            await rollout.stage(machine, call_store(machine.shell, "stage-removal", *names))
        await rollout.activate(cause, f"removed {', '.join(names)}")
        for name in recorded.intersection(names):
            await client.settings.unset(PLUGIN + name, cause=cause)


async def status(session: Session, chosen: PluginMachineFlags, ssh: SshFlags) -> None:
    """List the plugin packages of all machines over SSH."""
    rows = []
    async with session.client() as client:
        digests = await cluster_plugins(client)
        for machine in await chosen.connect(session, client, ssh):
            node_id, installed = machine.shell.node_id, await call_store(machine.shell, "list")
            for name, each in installed.items():
                is_recorded = digests.get(name) == each["digest"]
                rows.append(
                    {**each, "machine": node_id, "package": name, "on_new_machines": is_recorded}
                )
            for name in sorted(digests.keys() - installed.keys()):
                session.say(f"note: {node_id} lacks {name}. To add it: diegod plugin install")
    print_rows(session, _VIEW, sorted(rows, key=_VIEW.name))
