"""`diegod domain isolate`, `allow` and `rules`: control the traffic between domains."""

import re
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.domain.group import NameArgument, app, find
from diegod.cli.domain.views import (
    domain_view,
    isolation_text,
    row_view,
    rule_view,
)
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.limits import PORT_MAX, PORT_MIN
from diegod.models.network.workload_names import name_of
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.record_pb2 import Domain

if TYPE_CHECKING:
    from diegod.client import Client

_DESTINATION = re.compile(r"(?P<domain>[^/:]+)(?:/(?P<service>[^/:]+))?(?::(?P<port>[0-9]{1,9}))?")


@verb(app, "isolate")
async def isolate(
    session: Session,
    name: NameArgument,
    off: Annotated[
        bool, typer.Option("--off", help="Open its declared ports to all domains.")
    ] = False,
    default: Annotated[
        bool,
        typer.Option("--default", help="Isolate it as a new domain: shared networks stay open."),
    ] = False,
    confine: Annotated[
        bool | None,
        typer.Option(
            "--confine/--no-confine",
            help="Also close all other domains to this domain's containers. Default: unchanged.",
        ),
    ] = None,
) -> None:
    """Close a domain to the containers of other domains.

    A new domain is already isolated, except for its shared networks and published ports. Without a
    flag, this command closes those too, and is rejected while any cell cannot enforce isolation.

    Open connections are cut. `diegod domain allow` adds exceptions. Routes through a router stay
    public. Requires the admin role.

    Examples:
        diegod domain isolate shop
        diegod domain isolate shop --default
        diegod domain isolate previews --confine
    """
    if off and default:
        raise CliError("--off and --default cannot be used together", USAGE)
    async with session.client() as client:
        await _warn_of_empty_domains(session, client, name)
        await client.domains.isolate(
            name, None if default else not off, "diegod domain isolate", confined=confine
        )
        listed = {status.domain.domain: status for status in await client.domains.list()}
    status = listed.get(name) or DomainStatus(domain=Domain(domain=name))
    if not default:
        session.say(f"domain {name} is {'open' if off else 'isolated'}")
    elif name in listed:
        session.say(f"domain {name} follows the default. Isolated: {isolation_text(status)}")
    else:
        session.say(f"domain {name} follows the default")
    if status.domain.confined:
        session.say(f"domain {name} is confined: it needs an allow rule to reach another domain")
    elif confine is not None:
        session.say(f"domain {name} is not confined")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, domain_view(session.clock.wall()), status)


@verb(app, "allow")
async def allow(
    session: Session,
    from_domain: Annotated[
        str, typer.Argument(metavar="FROM", help="Domain whose containers may connect.")
    ],
    to: Annotated[
        str,
        typer.Argument(
            metavar="TO[/SERVICE][:PORT]",
            help="Domain that they may connect to, optionally with one LRP and one port.",
        ),
    ],
    remove: Annotated[
        bool, typer.Option("--rm", help="Remove this rule, and cut the connections that need it.")
    ] = False,
) -> None:
    """Let one domain's containers connect to another domain.

    Without SERVICE, the rule covers all LRPs of TO. Without PORT, it covers their declared ports.
    PORT means both TCP and UDP, and does not have to be declared. Requires the admin role.

    Examples:
        diegod domain allow blog shop/api:8080
        diegod domain allow blog shop/api:8080 --rm
    """
    to_domain, service, port = _destination_of(to)
    async with session.client() as client:
        domain = await client.domains.allow(
            from_domain, to_domain, service, port, remove=remove, cause="diegod domain allow"
        )
        if not remove:
            await _warn_of_empty_domains(session, client, from_domain, to_domain)
            if service:
                await _warn_of_unknown_service(session, client, to_domain, service)
    session.say(f"rule {'removed' if remove else 'stored'}: {from_domain} -> {to}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, row_view(), domain)


@verb(app, "rules")
async def rules(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="[NAME]", help="List only the rules from or to this domain.")
    ] = "",
) -> None:
    """List the allow rules between domains."""
    async with session.client() as client:
        policy = (await client.network()).policy
        found = [
            (domain.domain, rule)
            for domain in policy.domains
            for rule in domain.allow_rules
            if name in ("", domain.domain, rule.from_domain)
        ]
        if name and not found:
            await find(client, name)  # fails if the name is misspelled
    print_rows(session, rule_view(), found)


def _destination_of(text: str) -> tuple[str, str, int]:
    """Return the domain, the service ("": all) and the port (0: the declared ones)."""
    parts = _DESTINATION.fullmatch(text)
    if parts is None:
        raise CliError(f'"{text}" is not DOMAIN[/SERVICE][:PORT], such as shop/api:8080', USAGE)
    if parts["port"] and not PORT_MIN <= int(parts["port"]) <= PORT_MAX:
        raise CliError(f"port {parts['port']} is not within {PORT_MIN}–{PORT_MAX}", USAGE)
    return parts["domain"], parts["service"] or "", int(parts["port"] or 0)


async def _warn_of_empty_domains(session: Session, client: "Client", *names: str) -> None:
    """Warn about empty domains. A rule may precede the workloads, but it may also be a typo."""
    used = {each.domain.domain for each in await client.domains.list() if each.lrps or each.tasks}
    for name in names:
        if name not in used:
            session.say(f"warning: domain {name} has no LRPs or tasks")


async def _warn_of_unknown_service(
    session: Session, client: "Client", domain: str, service: str
) -> None:
    names = {name_of(lrp).lower() for lrp in await client.lrps.list(domain=domain)}
    if service.lower() not in names:
        session.say(f"warning: domain {domain} has no LRP named {service}")
