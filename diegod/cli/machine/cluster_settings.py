"""`diegod config set`, `get` and `unset`: change and show cluster-wide settings."""

import json
import shlex
import sys
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.machine.settings_rollout import offer_mesh_first, wait_until_applied
from diegod.cli.record.dashboard_address import dashboard_url
from diegod.cli.remote.first_push import email_warnings
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.other_tools import equivalent, is_assignment
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.config.cluster_changes import change_problems
from diegod.config.cluster_keys import MESH, cluster_key, is_file_key
from diegod.models.errors import Problem
from diegod.models.limits import SETTING_BYTES_MAX
from diegod.models.network.encryption import AUTO
from diegod.models.network.workload_names import name_of
from diegod.models.settings.keys import DASHBOARD_HOST, GRANTS
from diegod.models.settings.needed_grants import missing_grants, needed_grants
from diegod.models.settings.table import SettingsTable, setting_key
from diegod.specs.json_form import json_form
from diegod.v1.record_pb2 import ActualLrp, Setting, Task
from diegod.views.tables import Column, RecordView
from diegod.world.text_files import TextError, bounded, decoded

if TYPE_CHECKING:
    from diegod.client import Client

_KEY_HELP = "Key of the setting, such as network.mesh or grants."
_FLAGS = {"domain": "--domain", "cell_ids": "--cell", "values": "VALUE"}

KeyArgument = Annotated[str, typer.Argument(metavar="KEY", help=_KEY_HELP)]
SettingDomainOption = Annotated[
    str,
    typer.Option("-d", "--domain", metavar="DOMAIN", help="Domain that the setting applies to."),
]
SettingCellsOption = Annotated[
    list[str] | None,
    typer.Option("--cell", metavar="CELL", help="Cell that the setting applies to (repeatable)."),
]
RolloutWaitOption = Annotated[
    float,
    duration_option(
        "--wait-timeout",
        "How long to wait until the machines have applied the change (default: 5m). "
        "With 0, the command does not wait.",
    ),
]

_VIEW: RecordView[Setting] = RecordView(
    columns=[
        Column("KEY", lambda row: row.key),
        Column("DOMAIN", lambda row: row.domain),
        Column("CELL", lambda row: row.cell_id),
        Column(
            "VALUES", lambda row: (" ".join if is_file_key(row.key) else shlex.join)(row.values)
        ),
        Column("BY", lambda row: row.provenance.by, wide=True),
    ],
    name=lambda row: setting_key(row.key, row.domain, row.cell_id),
    form=json_form,
    nothing="no cluster-wide settings found",
)


async def set_setting(
    session: Session,
    key: KeyArgument,
    values: Annotated[
        list[str],
        typer.Argument(
            metavar="VALUE...",
            help="Values to set or add, or - to read one per line from standard input.",
        ),
    ],
    domain: SettingDomainOption = "",
    cells: SettingCellsOption = None,
    wait_s: RolloutWaitOption = 300.0,
) -> None:
    """Set a cluster-wide setting or a grant.

    Requires the admin role. All machines apply the change automatically, including those that join
    later. A value in a machine's own diegod.toml takes priority.

    These keys of diegod.toml can be set: network.mesh, network.mesh_port, cell.router, router.*,
    router.emitters.haproxy.OPTION, alerts.to, bbs.backup.* (except after), cell.images.insecure,
    cell.images.mirrors.REGISTRY and telemetry.log_*. The new value replaces the old one. For a
    list, specify all its values.

    The key `grants` lets a domain use parts of the hosts of the named cells. Its values are added
    to the present ones: path=/PATH (with everything below it), path=/PATH:ro (read-only),
    device=/dev/NAME, capability=NAME, privileged and host-network. Add the option `shared` to a
    path that has the same content on all of these cells, such as an NFS mount. The value
    `builder` marks the cells that build the Dockerfiles of the domain's apps.

    The key `host-port-clients` lists the networks that may connect to private host ports, such as
    that of an outside load balancer. With `publish-all` set to true, as it is after an upgrade from
    0.3, the automatic host ports and host names of LRPs are public by default.

    The key `path-locations` records which cell has a domain's data at a host path. Workloads that
    mount the path run only there. It is set automatically at the path's first use. To move a
    service, stop it, copy the data, grant the path on the new cell, and set the location.

    The key `base-image.NAME` replaces the official image NAME (such as python or buildah) in
    the builds of `diegod push`. {version} in its value is the version that the app needs.

    The keys `ssh.NAME` and `public-address.NAME` are the SSH destination of the machine NAME, and
    the address at which clients reach it through NAT. `machine init` and `machine add` set them.

    The key `plugin.NAME` pins the plugin that new machines get. `diegod plugin install` sets it.

    The key `dashboard.host` makes the routers serve the dashboard at that host name, with HTTPS.
    Users sign in with `diegod user link`, or with the OpenID Connect provider in
    `dashboard.oidc.issuer`, `dashboard.oidc.client_id` and `dashboard.oidc.client_secret`.

    The keys `backup.every_h` (default: 6), `backup.keep` (28) and `backup.keep_weekly` (8) are the
    schedule and the retention of `diegod backup`.

    Examples:
        # Also encrypt container traffic between private addresses
        diegod config set network.mesh wireguard

        # Read alert addresses from a file, so that no password is in the shell's history
        diegod config set alerts.to - < addresses.txt

        # Let the domain media read a directory and use the GPU of cell-1
        diegod config set grants --domain media --cell cell-1 path=/srv/films:ro device=/dev/dri

        # The data has been copied to cell-2, so run its services there
        diegod config set path-locations --domain media --cell cell-2 /srv/films

        # Build Python apps on the slim images
        diegod config set base-image.python 'python:{version}-slim'
    """
    if is_assignment(key):
        instead = equivalent(session.invocation.arguments) or "diegod app env"
        raise CliError(f"config set changes cluster settings, not variables. Use {instead}", USAGE)
    values = _read_values() if values == ["-"] else values
    _require_valid(change_problems(key, domain, cells or (), values, is_set=True))
    if key == "router.acme.email" and any(values):
        for warning in email_warnings(values[0]):
            session.say(f"warning: {warning}")
    async with session.client() as client:
        if key == MESH and (declared := cluster_key(key)):
            await offer_mesh_first(session, client, json.loads(declared.encode(values)), wait_s)
        reply = await client.settings.set(
            key, values, domain=domain, cell_ids=cells or (), cause="diegod config set"
        )
        session.say(f"{key}: {'no change' if reply.unchanged else 'set'}")
        if not is_file_key(key) or session.output is not Output.TABLE:
            print_rows(session, _VIEW, list(reply.settings))
        await wait_until_applied(session, client, key, wait_s)
        if key == DASHBOARD_HOST:
            url = await dashboard_url(session, client)
            session.say(f"the dashboard's address is {url}. To sign in: diegod user link")


async def get_settings(
    session: Session,
    key: Annotated[str, typer.Argument(metavar="[KEY]", help=f"{_KEY_HELP} Default: all.")] = "",
    domain: SettingDomainOption = "",
    cells: SettingCellsOption = None,
) -> None:
    """Show cluster-wide settings, such as grants.

    Only an admin sees alert addresses and the OpenID Connect secret, and only if KEY is specified.
    To show the settings of this machine, use `config show`.
    """
    async with session.client() as client:
        rows = await client.settings.list(key)
    rows = [row for row in rows if not domain or row.domain in ("", domain)]
    print_rows(session, _VIEW, [row for row in rows if not cells or row.cell_id in ("", *cells)])


async def unset_setting(
    session: Session,
    key: KeyArgument,
    values: Annotated[
        list[str] | None,
        typer.Argument(metavar="[VALUE]...", help="Values to remove (default: all)."),
    ] = None,
    domain: SettingDomainOption = "",
    cells: SettingCellsOption = None,
    wait_s: RolloutWaitOption = 300.0,
) -> None:
    """Remove a cluster-wide setting, or revoke a grant.

    Requires the admin role. Without --cell, the values are removed on all cells.

    After a grant is revoked, no container that needs it starts on that cell, and global LRPs leave
    the cell. Other running containers retain their access until they stop, and are listed.

    Examples:
        # Revoke one grant
        diegod config unset grants --domain media --cell cell-1 device=/dev/dri

        # Revoke all grants of a domain
        diegod config unset grants --domain media
    """
    _require_valid(change_problems(key, domain, cells or (), values or (), is_set=False))
    async with session.client() as client:
        if key == MESH:
            await offer_mesh_first(session, client, AUTO, wait_s)
        await client.settings.unset(
            key, values or (), domain=domain, cell_ids=cells or (), cause="diegod config unset"
        )
        session.say(f"{key}: removed")
        await wait_until_applied(session, client, key, wait_s)
        if key == GRANTS and session.output in (Output.TABLE, Output.WIDE):
            for line in await _still_running(client, domain):
                session.say(line)


def add_cluster_commands(app: typer.Typer) -> None:
    verb(app, "set")(set_setting)
    verb(app, "get")(get_settings)
    verb(app, "unset")(unset_setting)


def _read_values() -> list[str]:
    try:
        text = decoded(bounded(sys.stdin.buffer.read(SETTING_BYTES_MAX + 1), SETTING_BYTES_MAX))
    except TextError as error:
        raise CliError(f"standard input: {error.message}", USAGE) from None
    return [line for line in map(str.strip, text.splitlines()) if line and line[0] != "#"]


def _require_valid(problems: Iterable[Problem]) -> None:
    if lines := [*_lines(problems)]:
        raise CliError(lines[-1], USAGE, lines[:-1])


def _lines(problems: Iterable[Problem]) -> Iterator[str]:
    for problem in problems:
        flag = _FLAGS.get(problem.path)
        yield f"{flag} {problem.message}" if flag else problem.message


async def _still_running(client: "Client", domain: str) -> list[str]:
    """Return a line for each of the domain's containers that runs without its grants."""
    settings = SettingsTable(await client.settings.list(GRANTS))
    cells = {status.cell.cell_id: status.cell for status in await client.cells.list()}
    tasks = await client.tasks.list(domain=domain, state=Task.RUNNING)
    instances = await client.lrps.instances(domain=domain)
    rows: list[tuple[Task | ActualLrp, str]] = [(row, f"task {name_of(row)}") for row in tasks]
    rows += ((row, f"{row.process_guid}/{row.index}") for row in instances)
    lines = []
    for row, name in rows:
        cell, needed = cells.get(row.cell_id), needed_grants(row.needs)
        if cell is None or needed is None:
            continue
        if missing := missing_grants(cell, settings.granted(domain, cell.cell_id), needed):
            grants = ", ".join(map(str, missing))
            lines.append(f"{name} on {cell.cell_id} retains {grants} until it stops")
    return lines
