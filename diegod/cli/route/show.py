"""`diegod route show`: prints one HTTP route with its options."""

from collections.abc import Iterator

from diegod.cli.record.routes import RouteArgument, find_route
from diegod.cli.route.group import app
from diegod.cli.terminal.render import print_fields, print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.route_warnings import router_warnings
from diegod.models.network.route_option_text import option_texts
from diegod.models.network.route_options import redirects_to
from diegod.models.network.routes import http_claim, route_name
from diegod.models.network.workload_names import name_of
from diegod.specs.json_form import json_form
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.record_pb2 import DesiredLrp
from diegod.views.records import running_of
from diegod.views.tables import RecordView


@verb(app, "show", finds_names=True)
async def show(session: Session, ref: RouteArgument) -> None:
    """Show a route and its options.

    The values of request headers are hidden. `lrp show -o yaml` prints them.
    """
    async with session.client() as client:
        lrp, route = await find_route(client, ref)
        # This fails for a user of another domain, to whom the route would seem to have no options.
        await client.lrps.get(lrp.process_guid)
        warnings = await router_warnings(client, [route])
    print_route(session, lrp, route)
    for warning in warnings:
        session.say(f"warning: {warning}")


def print_route(session: Session, lrp: DesiredLrp, route: HttpRoute) -> None:
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields(_fields(lrp, route))
        return
    claim = http_claim(route.hostname, route.path)
    form = {"route": claim, "process_guid": lrp.process_guid, "name": name_of(lrp)}
    view: RecordView[HttpRoute] = RecordView(
        columns=[],
        name=lambda _: claim,
        form=lambda each: {**form, "domain": lrp.domain, **json_form(each)},
    )
    print_row(session, view, route)


def _fields(lrp: DesiredLrp, route: HttpRoute) -> Iterator[tuple[str, str]]:
    yield "route", route_name(route)
    yield "lrp", name_of(lrp)
    yield "domain", lrp.domain
    yield "port", str(route.port)
    yield "running", running_of(lrp)
    sources = (each.hostname for each in lrp.routes.http if redirects_to(each, route))
    yield "redirect-from", ", ".join(sources)
    yield from option_texts(route)
