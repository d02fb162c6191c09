"""`diegod route logs`: prints the access logs of HTTP routes, merged from all routers."""

import re
import sys
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.route.group import app
from diegod.cli.route.log_output import AccessLogPrinter
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags
from diegod.cli.terminal.moments import since_s
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.models.hints.printable import one_line
from diegod.models.network.host_names import hostname_problems, split_route
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.v1.access_log_pb2 import AccessLogFilter, StatusRange

if TYPE_CHECKING:
    from diegod.client import Client

_STATUS = re.compile(r"([1-5])xx|([1-5][0-9][0-9])(?:-([1-5][0-9][0-9]))?")


@verb(app, "logs")
async def logs(
    session: Session,
    flags: LogFlags,
    address: Annotated[
        str,
        typer.Argument(
            metavar="[HOST[/PATH]]",
            help="Show only requests for this host name, and for this path and the paths below it "
            "(default: all requests that you may read).",
            show_default=False,
        ),
    ] = "",
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="WHEN",
            help="Show requests since this time: a duration such as 30m, or a timestamp such as "
            "2026-12-24T08:00.",
        ),
    ] = "",
    status: Annotated[
        list[str] | None,
        typer.Option(
            "--status",
            metavar="STATUS",
            help="Show only these statuses, such as 404, 5xx or 400-403 (repeatable, or separated "
            "by commas).",
        ),
    ] = None,
    unrouted: Annotated[
        bool,
        typer.Option(
            "--unrouted",
            help="Show only requests that matched no route or were invalid. It requires access to "
            "all domains.",
        ),
    ] = False,
    domain: Annotated[
        str,
        typer.Option("-d", "--domain", metavar="DOMAIN", help="Show only routes of this domain."),
    ] = "",
) -> int:
    """Print the access logs of HTTP routes.

    Each line has the time (UTC), client, method, host and path, status, bytes, duration and
    instance. If the router itself responded, the line ends with the reason. Query strings are not
    logged. Each router retains the latest lines of each route in memory, until it restarts.

    Without --follow, the exit status is 1 if the lines of a router are missing.

    Examples:
        # Follow the requests for a site
        diegod route logs -f shop.example.com

        # Find out why requests failed
        diegod route logs shop.example.com/api --status 5xx --since 1h

        # Show requests that matched no route, or had oversized headers
        diegod route logs --unrouted
    """
    if unrouted and domain:
        raise CliError("requests without a route have no domain. Remove -d or --unrouted", USAGE)
    wanted = _filter_of(address)
    wanted.unrouted = unrouted
    wanted.domains.extend([domain] if domain else [])
    wanted.statuses.extend(_range(part) for each in status or () for part in each.split(","))
    if since:
        wanted.since.CopyFrom(stamp(int(since_s(since, session.clock.wall()) * NS_PER_S)))
    async with session.client() as client:
        return await _print(session, client, wanted, flags)


async def _print(
    session: Session, client: "Client", wanted: AccessLogFilter, flags: LogFlags
) -> int:
    printer = AccessLogPrinter(session)
    if flags.follow:
        async for batch in client.access_logs.follow(wanted, tail_lines=flags.tail):
            printer.print(batch)
            sys.stdout.flush()
    batch = await client.access_logs.read(wanted, tail_lines=flags.tail)
    if not batch.routers:
        raise CliError("the cluster has no router. See diegod route --help", NOT_FOUND)
    printer.print(batch)
    if any(each.problem for each in batch.routers.values()):
        return FAILED
    if not batch.lines:
        session.say("no matching requests in the routes that you may read. See diegod route ls")
    return 0


def _filter_of(address: str) -> AccessLogFilter:
    """Build the filter for a route. A URL copied from a browser is accepted too."""
    if not address:
        return AccessLogFilter()
    without_query = re.sub(r"[?#].*", "", address)
    host, path = split_route(re.sub(r"^((?:https?://)?[^/:]+):[0-9]+", r"\1", without_query))
    if problem := next(hostname_problems("", host), None):
        raise CliError(problem.message, USAGE)
    return AccessLogFilter(host=host, path=path.removesuffix("/*"))


def _range(text: str) -> StatusRange:
    if found := _STATUS.fullmatch(text.strip().lower()):
        if found[1]:
            return StatusRange(first=int(found[1]) * 100, last=int(found[1]) * 100 + 99)
        first, last = int(found[2]), int(found[3] or found[2])
        if first <= last:
            return StatusRange(first=first, last=last)
    hint = "Use a value such as 404, 5xx or 400-403"
    raise CliError(f'--status: "{one_line(text)}" is not an HTTP status. {hint}', USAGE)
