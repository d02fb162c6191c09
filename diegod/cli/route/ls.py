"""`diegod route ls`: lists the ingress routes and their target LRPs."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING

from diegod.cli.route.group import app
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.client.problems import read_problems
from diegod.models.errors import DomainError
from diegod.models.lifecycle.canaries import canary_percent
from diegod.models.network.certificate_states import CertificatesByHost
from diegod.models.network.exposure import automatic_routes
from diegod.models.network.maintenance import entry_for
from diegod.models.network.route_option_text import options_summary
from diegod.models.network.routes import claims, http_claim
from diegod.models.network.workload_names import name_of
from diegod.specs.json_form import json_form
from diegod.status.certificate_texts import route_certificate_text
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import DesiredLrp
from diegod.views.problems import problem_line
from diegod.views.records import identity_columns, running_of
from diegod.views.tables import Column, RecordView


@dataclass(frozen=True)
class RouteRow:
    route: str
    process_guid: str
    port: int
    domain: str
    running: str
    name: str
    canary_percent: int | None = None  # while canaries with a share wait for promotion
    options: tuple[str, ...] = ()
    maintenance: bool = False
    certificate: str = ""  # a summary; empty if the route needs none, or no router serves HTTPS
    certificates: tuple[Mapping[str, object], ...] = ()


_VIEW: RecordView[RouteRow] = RecordView(
    columns=[
        Column("ROUTE", lambda each: each.route),
        Column("LRP", lambda each: each.name),
        Column("PORT", lambda each: str(each.port)),
        Column("RUNNING", lambda each: each.running),
        Column(
            "MAINTENANCE",
            lambda each: "on" if each.maintenance else "",
            needed_by=lambda each: each.maintenance,
            only_if_needed=True,
        ),
        Column(
            "CANARY",
            lambda each: "" if each.canary_percent is None else f"{each.canary_percent}%",
            needed_by=lambda each: each.canary_percent is not None,
            only_if_needed=True,
        ),
        Column(
            "OPTIONS",
            lambda each: ",".join(each.options),
            needed_by=lambda each: bool(each.options),
            only_if_needed=True,
        ),
        Column(
            "CERTIFICATE",
            lambda each: each.certificate,
            needed_by=lambda each: bool(each.certificate),
            only_if_needed=True,
        ),
        *identity_columns(
            lambda each: each.domain,
            lambda each: each.process_guid if each.process_guid != each.name else "",
        ),
    ],
    name=lambda each: each.route,
    form=asdict,
    nothing="no routes. Add one with: diegod lrp run NAME --port 8080 --route web.example.com",
)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List all routes and their target LRPs.

    The list includes automatic host names. If routers serve HTTPS, each route shows the issuer and
    the expiry of its certificate. The problems of certificates and routers follow the list, on
    standard error.
    """
    async with session.client() as client:
        lrps, ingress = await client.lrps.list(), await read_ingress(session, client)
        rows = [row for lrp in lrps for row in _routes(lrp)]
        rows += _automatic(lrps, ingress, {row.route for row in rows})
        rows = _with_maintenance(rows, await client.domains.list() if rows else [])
        problems = (await read_problems(client)).problems if ingress.routers else []
    now = session.clock.wall()
    rows = _with_certificates(rows, lrps, ingress, now)
    print_rows(session, _VIEW, sorted(rows, key=lambda each: each.route))
    for each in problems:
        if each.source in ("router", "emitter"):
            each.ClearField("command")  # it is this command
            session.say(problem_line(each))


def _routes(lrp: DesiredLrp) -> Iterator[RouteRow]:
    ports = [each.port for each in lrp.routes.http] + [each.port for each in lrp.routes.tcp]
    options = {http_claim(e.hostname, e.path): options_summary(e) for e in lrp.routes.http}
    for claim, port in zip(claims(lrp.routes), ports, strict=True):
        yield RouteRow(
            claim,
            lrp.process_guid,
            port,
            lrp.domain,
            running_of(lrp),
            name_of(lrp),
            canary_percent(lrp),
            options=tuple(options.get(claim, ())),
        )


def _automatic(
    lrps: Sequence[DesiredLrp], ingress: GetIngressReply, taken: set[str]
) -> Iterator[RouteRow]:
    for lrp in sorted(lrps, key=lambda each: bool(each.name)):  # as in the routers' table
        for route in automatic_routes(lrp, ingress.routers):
            if (claim := http_claim(route.hostname, route.path)) not in taken:
                taken.add(claim)
                target = (lrp.process_guid, route.port, lrp.domain, running_of(lrp), name_of(lrp))
                yield RouteRow(claim, *target, options=("automatic",))


def _with_maintenance(rows: list[RouteRow], domains: Sequence[DomainStatus]) -> list[RouteRow]:
    entries = {each.domain.domain: each.domain.maintenance for each in domains}

    def is_closed(row: RouteRow) -> bool:
        hostname, slash, path = row.route.partition("/")
        return entry_for(entries.get(row.domain, ()), hostname, slash + path) is not None

    return [replace(row, maintenance=is_closed(row)) for row in rows]


def _with_certificates(
    rows: list[RouteRow], lrps: Sequence[DesiredLrp], ingress: GetIngressReply, now: float
) -> list[RouteRow]:
    """Add each route's certificate. With TLS passthrough, the application has it instead."""
    by_host = CertificatesByHost(ingress.certificates)
    found = {
        http_claim(route.hostname, route.path): by_host.of(route.hostname)
        for lrp in lrps
        for route in lrp.routes.http
        if ingress.certificates and route.protocol != HttpRoute.TLS
    }

    def completed(row: RouteRow) -> RouteRow:
        text = route_certificate_text(found[row.route], now)
        return replace(row, certificate=text, certificates=tuple(map(json_form, found[row.route])))

    return [completed(row) if row.route in found else row for row in rows]


if TYPE_CHECKING:
    from diegod.cli.terminal.session import Session
    from diegod.client import Client


async def read_ingress(session: "Session", client: "Client") -> GetIngressReply:
    """Read the routers' reports, which only the leader has.

    If they are unavailable, a command still shows its other output.
    """
    try:
        return await client.ingress.get()
    except DomainError as error:
        session.say(f"could not read the state of routers and certificates: {error.message}")
        return GetIngressReply()
