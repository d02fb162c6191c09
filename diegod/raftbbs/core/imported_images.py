"""The rules of images that the cluster keeps itself: which there are, their names, who has them.

A name means one image at a time. One that lost its last name stays for what still runs it, until
somebody finds that nothing does (`api.imported_images`). They are no rows: nobody watches them.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import IMPORTED_IMAGES_MAX
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.imported_image_pb2 import ImportedImage


def keep(view: View, command: c.KeepImage, context: CommandContext) -> Decision:
    """A cell has all of it. The same image again, from another cell or by another name, adds."""
    given = command.image
    for cell_id in given.cell_ids:
        if view.cell(cell_id) is None:
            return not_found("cell", cell_id)
    kept = view.imported_image(given.digest)
    if kept is None:
        if len(view.imported_images()) >= IMPORTED_IMAGES_MAX:
            return Refused(
                Reason.RESOURCE_EXHAUSTED,
                f"the cluster keeps {IMPORTED_IMAGES_MAX} images already: remove one that nothing "
                "needs",
            )
        kept = ImportedImage(digest=given.digest, size=given.size, by=context.by)
    set_stamp(kept.since, context.at_ns)
    kept.names.extend(name for name in given.names if name not in kept.names)
    kept.cell_ids.extend(each for each in given.cell_ids if each not in kept.cell_ids)
    others = [
        image
        for name in given.names
        for image in _without(view, name)
        if image.digest != kept.digest
    ]
    return RecordsKept((*others, kept), context.revision)


def hold(view: View, command: c.HoldImage, context: CommandContext) -> Decision:
    """The cell that speaks has all of it, or has it no more."""
    image = view.imported_image(command.digest)
    if image is None:
        return not_found("image", command.digest)
    others = [cell_id for cell_id in image.cell_ids if cell_id != context.caller_id]
    del image.cell_ids[:]
    image.cell_ids.extend([*others, context.caller_id] if command.held else others)
    return RecordsKept((image,), context.revision)


def unname(view: View, command: c.UnnameImage, context: CommandContext) -> Decision:
    changed = _without(view, command.image_name)
    if not changed:
        return not_found("imported image", command.image_name)
    return RecordsKept(tuple(changed), context.revision)


def remove(view: View, command: c.RemoveImage, context: CommandContext) -> Decision:
    """Somebody has found that nothing needs it; it may have got a name again since."""
    image = view.imported_image(command.digest)
    if image is None:
        return not_found("image", command.digest)
    if image.names:
        return Refused(Reason.RESOURCE_CONFLICT, f"{image.names[0]} is this image")
    return RecordRemoved(image, context.revision)


def _without(view: View, name: str) -> list[ImportedImage]:
    """Those that have the name, and have it no more: one at most."""
    named = [image for image in view.imported_images() if name in image.names]
    for image in named:
        image.names.remove(name)
    return named
