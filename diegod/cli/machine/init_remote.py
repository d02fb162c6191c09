"""`diegod machine init`: turns a new server into a cluster, over SSH."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.machine.init_context import name_in_use, save_context
from diegod.cli.machine.settings_rollout import wait_until_applied
from diegod.cli.remote.addresses import dialled_address, private_address, remember
from diegod.cli.remote.first_push import email_warnings, first_push_warnings
from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.package_files import require_package
from diegod.cli.remote.requirements import Requirement
from diegod.cli.remote.ssh_flags import shell_of
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.config.cluster_changes import change_problems
from diegod.config.contexts import contexts_file, read_contexts
from diegod.config.schema import ROLES
from diegod.models.network.host_port import canonical_host, join_host_port
from diegod.security.errors import SecurityError
from diegod.security.hosts import parse_host
from diegod.security.identity import check_cluster
from diegod.v1.ingress_pb2 import IngressRouter

_API_PORT = 8889
_ROLES = ("--role", "bbs", "--role", "cell", "--role", "router")
_SETTINGS_WAIT_S = 120.0

TargetArgument = Annotated[
    str,
    typer.Argument(metavar="root@HOST", help="SSH destination: root, or a user with sudo."),
]
PackageOption = Annotated[
    Path | None,
    typer.Option(
        "--package",
        metavar="FILE",
        help="Debian package to install (default: the machine builds this client's version).",
    ),
]
IgnoreCheckOption = Annotated[
    list[Requirement] | None,
    typer.Option(
        "--ignore",
        metavar="CHECK",
        help=f"Install although this check fails: {', '.join(Requirement)} (repeatable).",
    ),
]
IdOption = Annotated[
    str,
    typer.Option("--id", metavar="NAME", help="Node ID of the machine (default: its host name)."),
]
SshOption = Annotated[
    str, typer.Option("--ssh", metavar="COMMAND", help='SSH command, such as "ssh -p 2222".')
]


async def init_machine(
    session: Session,
    target: TargetArgument,
    apps_domain: Annotated[
        str,
        typer.Option(
            "--apps-domain",
            metavar="DOMAIN",
            help="Base domain of pushed apps. Point the DNS name *.DOMAIN at the server.",
        ),
    ] = "",
    acme_email: Annotated[
        str,
        typer.Option(
            "--acme-email",
            metavar="ADDRESS",
            help="E-mail address for HTTPS certificates. It accepts Let's Encrypt's terms.",
        ),
    ] = "",
    name: Annotated[
        str, typer.Option("--name", metavar="NAME", help="Name of the cluster and of its context.")
    ] = "prod",
    host: Annotated[
        str,
        typer.Option(
            "--host",
            metavar="HOST",
            help="Address at which you and other machines reach the server (default: that of SSH, "
            "or for machines the private one behind it).",
        ),
    ] = "",
    id_: IdOption = "",
    package: PackageOption = None,
    ssh: SshOption = "ssh",
    ignore: IgnoreCheckOption = None,
) -> None:
    """Create a cluster on a new server, over SSH.

    Installs diegod and its programs on Debian 12, Debian 13 or Ubuntu 24.04, runs all roles there,
    and makes the cluster your current context, which connects through SSH if port 8889 is
    unreachable. It then checks DNS and the ports 80 and 443. You can run the command again after
    an interruption, to reinstall a removed package, or to get access from another computer.

    Examples:
        diegod machine init root@203.0.113.7 --apps-domain example.com --acme-email me@example.com
    """
    try:
        check_cluster(name)
        if host:
            parse_host(host)
    except SecurityError as error:
        raise CliError(str(error), USAGE) from None
    settings = _valid_settings(apps_domain, acme_email)
    for warning in email_warnings(acme_email) if acme_email else ():
        session.say(f"warning: {warning}")
    machine = MachineInstaller(shell_of(target, ssh), session.say)
    packages = checked_packages(package)
    await machine.describe()
    if machine.has_other_installation:
        message = f"{target} has diegod without its Debian package. Run diegod init there"
        raise CliError(message, REFUSED)
    is_chosen, host = bool(host), canonical_host(host or await dialled_address(machine))
    if not host:
        raise CliError(f"cannot find the address of {target}. Add: --host ADDRESS", USAGE)
    known = read_contexts(contexts_file(session.environ)).contexts.get(name)
    if known and ("is_configured" not in machine.facts):
        raise name_in_use(name)
    machine.check_requirements(ROLES, packages, ignore or ())
    await machine.install_new(packages)
    private = "" if is_chosen else await private_address(machine, host)
    hosts = ["--host", private, "--public-host", host] if private else ["--host", host]
    command = ["diegod", "init", name, *hosts, *_ROLES, *(["--id", id_] if id_ else [])]
    is_new = await machine.set_up(command, name)
    if not is_new:
        node_id, cluster = await machine.identity()
        if cluster != name:
            message = f"{target} is already {node_id} of cluster {cluster}"
            raise CliError(f"{message}. To use that cluster, add: --name {cluster}", REFUSED)
        session.say(f"{target} is already {node_id} of cluster {cluster}")
        await machine.start_units()
        if known is None:
            session.say(
                "the certificates of other computers remain valid. If you have lost one, find its "
                "user with diegod user credentials --list, and run: diegod user revoke --user NAME"
            )
    await save_context(session, machine, name, join_host_port(host, _API_PORT), known)
    router = await _apply(replace(session, context=name), machine, host, settings)
    domain = apps_domain or (router.domain if router else "")
    warnings = await first_push_warnings(machine, host, domain) if is_new or router else []
    for warning in warnings:
        session.say(f"warning: {warning}")
    session.say(f'cluster {name} is ready, and context "{name}" is current')
    if warnings:
        session.say("to repeat the checks, run this command again")
    if domain:
        session.say("deploy an app with: diegod push")


def checked_packages(package: Path | None) -> list[Path]:
    if package is not None:
        require_package(package)
    return [package] if package else []


def _valid_settings(apps_domain: str, acme_email: str) -> dict[str, str]:
    settings = {}
    for flag, key, value in (
        ("--apps-domain", "router.domain", apps_domain),
        ("--acme-email", "router.acme.email", acme_email),
    ):
        if value:
            for problem in change_problems(key, "", (), [value], is_set=True):
                raise CliError(f"{flag}: {problem.message}", USAGE)
            settings[key] = value
    return settings


async def _apply(
    session: Session, machine: MachineInstaller, host: str, settings: Mapping[str, str]
) -> IngressRouter | None:
    """Store the settings, and return the machine's router if it has reported."""
    node_id, _ = await machine.identity()
    async with session.client() as client:
        await remember(session, client, machine, node_id, host)
        for key, value in settings.items():
            await client.settings.set(key, [value], cause="diegod machine init")
        for key in settings:
            await wait_until_applied(session, client, key, _SETTINGS_WAIT_S)
        routers = (await session.patient(client).ingress.get()).routers
    return next((each for each in routers if each.node_id == node_id), None)
