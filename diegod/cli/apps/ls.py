"""`diegod app ls`: lists apps."""

from collections import defaultdict

from diegod.cli.apps.group import app
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import DomainOption, verb
from diegod.deploy.lookup.apps import processes
from diegod.views.app_summary import AppSummary
from diegod.views.records import running_of, since
from diegod.views.tables import Column, RecordView


def _running(row: AppSummary) -> str:
    return ", ".join(f"{name} {running_of(lrp)}" for name, lrp in row.processes.items())


_VIEW: RecordView[AppSummary] = RecordView(
    columns=[
        Column("APP", lambda row: row.app.name),
        Column("DOMAIN", lambda row: row.app.domain),
        Column("RELEASE", lambda row: row.release),
        Column("RUNNING", _running),
        Column("URL", lambda row: " ".join(row.urls)),
        Column("AGE", lambda row: since(row.app.created_at, row.now), wide=True),
        Column("EXPIRES", lambda row: row.expiry, wide=True, needed_by=lambda r: bool(r.expiry)),
        Column("NOTE", lambda row: row.note, wide=True, needed_by=lambda row: bool(row.note)),
    ],
    name=lambda row: row.app.name,
    form=AppSummary.form,
    nothing="no apps. To create one, run diegod push in a source directory",
)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List apps.

    Examples:
        # List the apps of one domain
        diegod app ls -d shop
    """
    lrps = defaultdict(list)
    async with session.client() as client:
        apps = await client.apps.list(domain=session.domain(domain))
        for lrp in await client.lrps.list(domain=session.domain(domain)):
            lrps[lrp.domain, lrp.app].append(lrp)
        ingress = await client.ingress.get()
    now = session.clock.wall()
    rows = [
        AppSummary(each, processes(lrps[each.domain, each.name]), ingress, now) for each in apps
    ]
    print_rows(session, _VIEW, rows)
