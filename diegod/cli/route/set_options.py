"""`diegod route set`: changes the options of one HTTP route."""

from diegod.cli.definition.route_option_flags import RouteOptionFlags
from diegod.cli.record.routes import RouteArgument, route_in
from diegod.cli.route.group import app
from diegod.cli.route.show import print_route
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.deploy.lookup.workloads import check_domain
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.network.route_option_text import options_summary
from diegod.models.network.route_options import same_route
from diegod.models.network.routes import route_name
from diegod.models.network.traffic_rules import redirect_loop_with
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import LrpDefinition

_COMMAND = "diegod route set"


@verb(
    app,
    "set",
    finds_names=True,
    common="--https-redirect --basic-auth --allow-from --redirect-to --unset",
)
async def set_options(session: Session, ref: RouteArgument, flags: RouteOptionFlags) -> None:
    """Change a route's redirects, access rules and limits.

    Options that you do not pass stay as they are. A repeatable flag adds an entry, or replaces the
    entry with the same name. No instance is restarted.

    Examples:
        # Redirect www.example.com to example.com
        diegod route set example.com --redirect-from www.example.com

        # Require a password and an address in the office network
        diegod route set example.com/admin --basic-auth staff --allow-from 192.0.2.0/24

        # Remove the allow-list again
        diegod route set example.com/admin --unset allow-from
    """
    if not flags.is_given:
        raise CliError(f"specify an option to change. See {_COMMAND} --help", USAGE)
    async with session.client() as client:
        lrps = await client.lrps.list()
        row, found = route_in(lrps, ref)
        check_domain(client, row, _COMMAND)
        before = (await client.lrps.get(row.process_guid)).desired_lrp
        new = LrpDefinition()
        new.CopyFrom(before.definition)
        new.instances = latest_instances(before)
        if (route := same_route(found, new.routes)) is None:
            raise CliError(
                f"the latest version of {name_of(row)} has no route {route_name(found)}", REFUSED
            )
        flags.apply(new.routes, [route])
        admitted(new)
        if why := redirect_loop_with(new, lrps):
            raise CliError(f"nothing was stored: {why}", USAGE)
        await check_format(client, [new])
        reply = await client.lrps.desire(
            new, expected_revision=before.provenance.revision, cause=_COMMAND
        )
        summary = ", ".join(options_summary(route)) or "no options"
        session.say(f"{route_name(route)}: {'no change' if reply.already_there else summary}")
        await warn_about_routes(session, client, before, reply.desired_lrp)
    if session.output not in (Output.TABLE, Output.WIDE):
        print_route(session, reply.desired_lrp, route)
