"""`diegod image imported` and `forget`: lists and untags the images stored in the cluster."""

from typing import Annotated

import typer

from diegod.cli.image.cached import AllOption, report_hidden_builds
from diegod.cli.image.group import app
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.models.definitions.image_owners import owners_of
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import short_name
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

_MB = 1_000_000


def imported_view(now: float) -> RecordView[ImportedImage]:
    return RecordView(
        columns=[
            Column("NAME", _label),
            Column("SIZE", lambda image: f"{image.size / _MB:.1f} MB"),
            Column("CELLS", lambda image: ", ".join(image.cell_ids) or "none (data missing)"),
            Column("SINCE", lambda image: since(image.since, now)),
            Column("DOMAINS", _domains, wide=True),
            Column("BY", lambda image: image.by, wide=True),
            Column("DIGEST", lambda image: image.digest, wide=True),
        ],
        name=lambda image: _names(image) or image.digest,
        form=json_form,
        nothing="no imported images",
    )


@verb(app, "imported")
async def imported(session: Session, show_all: AllOption = False) -> None:
    """List imported images and the cells that store them."""
    async with session.client() as client:
        images = await client.imported_images.list()
    listed = sorted(images, key=lambda image: (_label(image), image.digest))
    if not show_all and session.output is Output.TABLE:
        oldest_first = sorted(images, key=lambda image: image.since.ToNanoseconds())
        last = {_label(image): image.digest for image in oldest_first}
        listed = [
            each for each in listed if not each.built_domain or last[_label(each)] == each.digest
        ]
    print_rows(session, imported_view(session.clock.wall()), listed)
    report_hidden_builds(session, len(images) - len(listed))


@verb(app, "forget")
async def forget(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME[:TAG]", help="Name of the imported image.")],
) -> None:
    """Remove a name from an imported image (untag).

    An image without a name is deleted once no task or LRP needs it.
    """
    async with session.client() as client:
        await client.imported_images.remove(name, "diegod image forget")
    session.say(f"removed the imported image name {name}")


def _label(image: ImportedImage) -> str:
    if image.app:
        return f"(build of app {image.built_domain}/{image.app})"
    if image.built_domain:
        return f"(built in domain {image.built_domain})"
    return _names(image) or "(untagged, in use)"


def _names(image: ImportedImage) -> str:
    return ", ".join(map(short_name, image.names))


def _domains(image: ImportedImage) -> str:
    """List the domains whose workloads can use the image's names."""
    owners = [owners_of(image, name) or ["all"] for name in image.names]
    return image.built_domain or ", ".join(
        dict.fromkeys(domain for each in owners for domain in each)
    )
