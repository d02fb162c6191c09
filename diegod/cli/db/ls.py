"""`diegod db ls`: lists databases."""

from diegod.cli.db.group import app
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import DomainOption, verb
from diegod.deploy.databases.records import StoredDatabase, list_databases
from diegod.views.tables import Column, RecordView

_VIEW: RecordView[StoredDatabase] = RecordView(
    columns=[Column("DATABASE", lambda row: row.name), Column("DOMAIN", lambda row: row.domain)],
    name=lambda row: row.name,
    form=lambda row: {"name": row.name, "domain": row.domain},
    nothing="no databases",
)


@verb(app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List databases."""
    async with session.client() as client:
        print_rows(session, _VIEW, await list_databases(client, session.domain(domain)))
