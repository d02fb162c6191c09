"""Commands that list, show and remove domains, and set their freshness, quotas and host names."""

import math
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.domain.group import NameArgument, app, find
from diegod.cli.domain.views import (
    domain_view,
    freshness_text,
    isolation_text,
    quota_text,
    row_view,
    rule_view,
)
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.limits import PRIORITY_MAX, QUOTA_MEMORY_MB_MAX
from diegod.models.network.host_names import ascii_hostname
from diegod.models.quantities import memory_mb
from diegod.v1.definition_pb2 import DomainQuota
from diegod.views.records import instance_view

if TYPE_CHECKING:
    pass


@verb(app, "ls", aliases=["list"])
async def ls(session: Session) -> None:
    """List domains with their freshness and workload.

    KEPT counts the instances that are not desired, and keep running only because the domain is
    stale.
    """
    async with session.client() as client:
        domains = await client.domains.list()
    print_rows(session, domain_view(session.clock.wall()), domains)


@verb(app, "show")
async def show(session: Session, name: NameArgument) -> None:
    """Show a domain's freshness, quota and access rules.

    For a stale domain, also lists the instances that will be removed once it is fresh.
    """
    now = session.clock.wall()
    async with session.client() as client:
        status = await find(client, name)
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, domain_view(now), status)
        return
    domain = status.domain
    print_fields(
        [
            ("domain", domain.domain),
            ("fresh", freshness_text(status, now)),
            ("ttl", f"{domain.ttl_s} s" if domain.ttl_s else ""),
            ("LRPs", str(status.lrps)),
            ("tasks", str(status.tasks)),
            ("quota", quota_text(status)),
            *([("host names", " ".join(domain.hostnames))] if domain.hostnames else []),
            ("isolated", isolation_text(status)),
            *([("confined", "yes")] if domain.confined else []),
            ("last changed by", domain.provenance.by),
            ("cause", domain.provenance.cause),
        ]
    )
    if domain.allow_rules:
        print("\nallow rules:")
        print_rows(session, rule_view(), [(domain.domain, rule) for rule in domain.allow_rules])
    if status.would_be_removed:
        print("\nnot desired, but kept until the domain is fresh:")
        print_rows(session, instance_view(now), list(status.would_be_removed))


@verb(app, "set")
async def set_(
    session: Session,
    name: NameArgument,
    ttl_s: Annotated[
        float,
        duration_option("--ttl", "Time for which the domain stays fresh; 0 means forever."),
    ],
) -> None:
    """Mark a domain as fresh.

    This declares that the domain's desired state is complete. Instances that are not desired are
    then stopped.
    """
    async with session.client() as client:
        domain = await client.domains.upsert(name, math.ceil(ttl_s), "diegod domain set")
    how = f"for {math.ceil(ttl_s)} s" if ttl_s else "indefinitely"
    session.say(f"domain {name} is fresh {how}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, row_view(), domain)


@verb(app, "quota")
async def quota(
    session: Session,
    name: NameArgument,
    memory: Annotated[
        str,
        typer.Option(
            "--memory",
            metavar="SIZE",
            help="Maximum total memory of its LRPs and running tasks, in MB or with a unit, such "
            "as 8g.",
        ),
    ] = "",
    instances: Annotated[
        int | None,
        typer.Option(
            "--instances",
            "--replicas",
            metavar="N",
            min=0,
            max=2**31,
            help="Maximum total number of LRP instances.",
        ),
    ] = None,
    tasks: Annotated[
        int | None,
        typer.Option(
            "--tasks", metavar="N", min=0, max=2**31, help="Maximum number of pending tasks."
        ),
    ] = None,
    max_priority: Annotated[
        int | None,
        typer.Option(
            "--max-priority",
            metavar="N",
            min=0,
            max=PRIORITY_MAX,
            help="Highest priority that the domain's operators may set (default: 50).",
        ),
    ] = None,
    default: Annotated[
        bool,
        typer.Option("--default", help="Reset the quota to the default in the cluster's settings."),
    ] = False,
) -> None:
    """Set a domain's resource quota.

    A memory, instance or task limit of 0 means unlimited. Limits that you omit are unchanged.

    An LRP that would exceed the quota is rejected. A task waits until other tasks in its domain
    have finished. Running containers are not stopped.

    Examples:
        diegod domain quota shop --memory 8g --instances 20
    """
    async with session.client() as client:
        known = {status.domain.domain: status for status in await client.domains.list()}
        wanted = DomainQuota()
        if name in known and not default:
            wanted.CopyFrom(known[name].domain.quota)
        if memory:
            wanted.memory_mb = _memory_of(memory)
        if instances is not None:
            wanted.instances = instances
        if tasks is not None:
            wanted.tasks_pending = tasks
        if max_priority is not None:
            wanted.max_priority = max_priority
        await client.domains.set_quota(name, wanted, "diegod domain quota")
        status = await find(client, name)
    session.say(f"quota of domain {name}: {quota_text(status)}")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, domain_view(session.clock.wall()), status)


@verb(app, "hosts")
async def hosts(
    session: Session,
    name: NameArgument,
    add: Annotated[
        list[str] | None,
        typer.Option("--add", metavar="HOST", help="Grant a host name or a wildcard (repeatable)."),
    ] = None,
    remove: Annotated[
        list[str] | None,
        typer.Option(
            "--rm",
            metavar="HOST",
            help="Revoke a grant (repeatable). Existing routes are not removed.",
        ),
    ] = None,
) -> None:
    """Grant host names to a domain, or list its grants.

    A host name belongs to the first domain that routes it. A grant reserves a name for a domain, or
    lets it share one with another domain. The name * means all requests that match no route.
    """
    async with session.client() as client:
        if add or remove:
            cause = "diegod domain hosts"
            added, removed = ([*map(ascii_hostname, each or ())] for each in (add, remove))
            domain = await client.domains.grant_hostnames(name, added, removed, cause)
        else:
            domain = (await find(client, name)).domain
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, row_view(), domain)
    elif domain.hostnames:
        print("\n".join(domain.hostnames))
    else:
        session.say(f"domain {domain.domain} has no granted host names")


def _memory_of(text: str) -> int:
    try:
        return min(memory_mb(text), QUOTA_MEMORY_MB_MAX + 1)  # a larger value overflows the field
    except ValueError as error:
        raise CliError(f"--memory: {error}", USAGE) from None


@verb(app, "rm")
async def rm(
    session: Session,
    name: NameArgument,
    yes: YesOption = False,
) -> int:
    """Delete a domain's record, including its quota.

    Its tasks and LRPs are not removed. The domain is then isolated by default, without allow rules.
    An admin's isolation or confinement must be removed first. On a terminal, the command asks for
    confirmation.
    """
    async with session.client() as client:
        status = await find(client, name, "diegod domain rm")
        what = (
            f"domain {name} (it becomes stale and isolated; its {status.lrps} LRPs and "
            f"{status.tasks} tasks are not removed)"
        )
        if not is_agreed(f"Remove {what}?", yes=yes):
            session.say("nothing was removed")
            return FAILED
        await client.domains.remove(status.domain.domain, "diegod domain rm")
    session.say(f"domain {status.domain.domain} removed")
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, domain_view(session.clock.wall()), status)
    return 0
