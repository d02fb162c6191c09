"""`diegod app releases`: lists the releases of an app."""

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.lookup.apps import find_app
from diegod.specs.json_form import json_form
from diegod.v1.app_pb2 import Release
from diegod.views.app_summary import other_releases_text
from diegod.views.records import since
from diegod.views.tables import Column, RecordView


@verb(app, "releases", finds_names=True)
async def releases(session: Session, name: AppArgument = "") -> None:
    """List the releases of an app, newest first.

    The cluster retains the last 20 releases. It also retains the current release and the one that
    it replaced.

    Examples:
        # Include the image of each release
        diegod app releases shop -o wide
    """
    async with client_for(session, "app", app_name(name)) as client:
        found = (await find_app(client, app_name(name))).app
        rows = await client.apps.releases(found.name, domain=found.domain)
    if why := other_releases_text(found):
        session.warn(f"warning: {why}")
    print_rows(session, _view(session.clock.wall()), rows)


def _view(now: float) -> RecordView[Release]:
    return RecordView(
        columns=[
            Column("RELEASE", _name),
            Column("STATE", lambda row: Release.State.Name(row.state)),
            Column("AGE", lambda row: since(row.created_at, now)),
            Column("BY", lambda row: row.by),
            Column("COMMIT", _commit, wide=True, needed_by=lambda row: bool(_commit(row))),
            Column("DESCRIPTION", _description),
            Column("BUILDER", lambda row: row.builder, wide=True),
            Column("IMAGE", lambda row: row.image, wide=True),
        ],
        name=_name,
        form=json_form,
        nothing="no releases",
    )


def _name(release: Release) -> str:
    return str(release.number)


def _commit(release: Release) -> str:
    return release.commit.id[:7]


def _description(release: Release) -> str:
    description = release.description.removeprefix(f"{_commit(release)} ")
    return ": ".join(filter(None, [description, release.failure_reason]))
