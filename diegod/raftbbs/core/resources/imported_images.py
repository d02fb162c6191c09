"""Rules for imported images: which exist, their names, and which cells have a copy.

A name refers to one image at a time. An image without names is retained until nothing uses it
(`api.resources.imported_images`). Imported images are not watched. Each name has owners
(`models.definitions.image_owners`). A record can be a file layer, which has a domain instead of
names (`models.definitions.file_layers`). So has a built image (`models.definitions.built_images`).
"""

from collections.abc import Collection

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.built_images import built_reference
from diegod.models.definitions.file_layers import UNUSED_RETAINED_S
from diegod.models.definitions.image_owners import owners_of
from diegod.models.errors import Reason
from diegod.models.limits import DOMAIN_BUILT_IMAGES_MAX, DOMAIN_LAYERS_MAX, IMPORTED_IMAGES_MAX
from diegod.models.timestamps import NS_PER_S, seconds, set_stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import (
    BBS,
    CELL,
    USER,
    CommandRule,
    RecordKind,
)
from diegod.raftbbs.core.resources.owners import restricted_user
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.imported_image_pb2 import ImageOwner, ImportedImage
from diegod.v1.record_pb2 import Task


def keep(view: View, command: c.KeepImage, context: CommandContext) -> Decision:
    """Record that a cell has a complete image.

    Importing the same image again adds the new cell or name.
    """
    given = command.image
    for cell_id in given.cell_ids:
        if view.cell(cell_id) is None:
            return not_found("cell", cell_id)
    for name in given.names:
        if refusal := _not_own(view, name, context):
            return refusal
    owners = [_owner(view, given, name, context) for name in given.names]
    kept = view.imported_image(given.digest)
    new = ImportedImage(digest=given.digest, size=given.size, by=context.by)
    new.layer_domain, new.built_domain = given.layer_domain, given.built_domain
    new.app = given.app
    if kept is None:
        if refusal := _over_limit(view, new):
            return refusal
        kept = new
    elif (kept.layer_domain, kept.built_domain) != (new.layer_domain, new.built_domain):
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"{given.digest} is already stored as another kind of record, or for another domain",
        )
    set_stamp(kept.since, context.at_ns)
    kept.names.extend(name for name in given.names if name not in kept.names)
    kept.cell_ids.extend(each for each in given.cell_ids if each not in kept.cell_ids)
    _disown(kept, given.names)
    kept.owners.extend(owners)
    others = [
        image
        for name in given.names
        for image in _without(view, name)
        if image.digest != kept.digest
    ]
    return RecordsKept((*others, kept), context.revision)


def built_by(
    view: View, task: Task, command: c.CompleteTask, context: CommandContext
) -> ImportedImage | None:
    """Return the record of the image that a task has built, if there is one.

    The digest covers the domain, so the cell's report overrides what a client claimed for it.
    """
    named = built_reference(command.built_image)
    if named is None or not named.digest:
        return None
    image = view.imported_image(named.digest)
    if image is None or image.built_domain != task.domain:
        image = ImportedImage(
            digest=named.digest,
            size=command.built_image_size,
            by=context.by,
            built_domain=task.domain,
            app=task.app,
        )
    set_stamp(image.since, context.at_ns)
    if context.caller_id not in image.cell_ids:
        image.cell_ids.append(context.caller_id)
    return image


def hold(view: View, command: c.HoldImage, context: CommandContext) -> Decision:
    """Record that the calling cell has a complete copy of the image, or no longer has one."""
    image = view.imported_image(command.digest)
    if image is None:
        return not_found("image", command.digest)
    others = [cell_id for cell_id in image.cell_ids if cell_id != context.caller_id]
    del image.cell_ids[:]
    image.cell_ids.extend([*others, context.caller_id] if command.held else others)
    return RecordsKept((image,), context.revision)


def unname(view: View, command: c.UnnameImage, context: CommandContext) -> Decision:
    if refusal := _not_own(view, command.image_name, context):
        return refusal
    changed = _without(view, command.image_name)
    if not changed:
        return not_found("imported image", command.image_name)
    return RecordsKept(tuple(changed), context.revision)


def remove(view: View, command: c.RemoveImage, context: CommandContext) -> Decision:
    """Remove an image that was found to be unused, unless it has been named again since."""
    image = view.imported_image(command.digest)
    if image is None:
        return not_found("image", command.digest)
    if image.names:
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"the image cannot be removed: it is still named {image.names[0]}",
        )
    is_pruned = command.HasField("stored_at") and command.stored_at == image.since
    if not is_pruned and is_recent(image, context.at_ns / NS_PER_S):
        return Refused(Reason.RESOURCE_CONFLICT, "the layer or image was stored recently")
    return RecordRemoved(image, context.revision)


def is_recent(image: ImportedImage, now: float) -> bool:
    """Whether this layer or built image is so new that its definition may not be stored yet."""
    has_domain = bool(image.layer_domain or image.built_domain)
    return has_domain and now < seconds(image.since) + UNUSED_RETAINED_S


def over_built_limit(view: View, domain: str) -> Refused | None:
    if (
        sum(each.built_domain == domain for each in view.imported_images())
        < DOMAIN_BUILT_IMAGES_MAX
    ):
        return None
    return Refused(
        Reason.RESOURCE_EXHAUSTED,
        f"domain {domain} already has the maximum of {DOMAIN_BUILT_IMAGES_MAX} built images: "
        "remove apps and completed tasks that are no longer needed, and try again in an hour",
    )


def _over_limit(view: View, new: ImportedImage) -> Refused | None:
    if new.built_domain:
        return over_built_limit(view, new.built_domain)
    layer_domain, images = new.layer_domain, view.imported_images()
    count = sum(each.layer_domain == layer_domain and not each.built_domain for each in images)
    if layer_domain and count >= DOMAIN_LAYERS_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"domain {layer_domain} already has the maximum of {DOMAIN_LAYERS_MAX} file layers: "
            "remove workloads that are no longer needed, or try again in an hour",
        )
    if not layer_domain and count >= IMPORTED_IMAGES_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"the cluster already has the maximum of {IMPORTED_IMAGES_MAX} imported images: "
            "remove an unused one",
        )
    return None


def _without(view: View, name: str) -> list[ImportedImage]:
    """Remove a name from its image, and return the changed images (at most one)."""
    named = [image for image in view.imported_images() if name in image.names]
    for image in named:
        image.names.remove(name)
        _disown(image, [name])
    return named


def _disown(image: ImportedImage, names: Collection[str]) -> None:
    for index in reversed(range(len(image.owners))):
        if image.owners[index].name in names:
            del image.owners[index]


def _named(view: View, name: str) -> ImportedImage | None:
    return next((image for image in view.imported_images() if name in image.names), None)


def _not_own(view: View, name: str, context: CommandContext) -> Refused | None:
    """Reject a change to a name that the user's domains do not own.

    This applies only to users who are limited to some domains.
    """
    user, image = restricted_user(view, context.by), _named(view, name)
    if user is None or not user.domains or image is None:
        return None
    owners = owners_of(image, name)
    if owners is None:  # older than cluster format 4: it belongs to the domains of its importer
        importer = view.user(image.by.partition("/")[2])
        owners = importer.domains if importer is not None else ()
    if owners and set(owners) <= set(user.domains):
        return None
    whose = f"domain {', '.join(owners)}" if owners else "all domains"
    return Refused(
        Reason.PERMISSION_DENIED,
        f"the imported image {name} belongs to {whose}. Use another name, or ask an admin",
    )


def _owner(view: View, given: ImportedImage, name: str, context: CommandContext) -> ImageOwner:
    """Return a name's owners: the requested domain, else the current owners, else the user's.

    A user with access to all domains imports for all of them, because the current owner may merely
    have been first.
    """
    user, image = restricted_user(view, context.by), _named(view, name)
    present = owners_of(image, name) if image is not None else None
    default = (present or user.domains) if user is not None and user.domains else ()
    return ImageOwner(name=name, domains=owners_of(given, name) or default)


KIND = RecordKind(
    name="imported_image",
    message=ImportedImage,
    key=lambda image: image.digest,
    key_fields=("digest", "image.digest"),
    commands={
        "keep_image": CommandRule(USER, keep),
        "hold_image": CommandRule(CELL, hold),
        "unname_image": CommandRule(USER, unname),
        "remove_image": CommandRule(USER, remove, other_roles=(BBS,), deduplicated=False),
    },
)
