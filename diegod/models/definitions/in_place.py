"""Decides which changes to an LRP's definition apply without replacing its instances. Pure.

These are the fields that no container depends on, such as routes, aliases, the update policy and
annotations.
"""

import re

from diegod.models.validation.defaults import fill_defaults
from diegod.models.validation.former_defaults import is_same_document
from diegod.v1.definition_pb2 import LrpDefinition

#: Fields that a container does not depend on.
FIELDS = (
    "instances",
    "autoscale",
    "routes",
    "update",
    "crash_policy",
    "depends_on",
    "metric_tags",
    "annotation",
    "automatic_hostname",
    "dns_mode",
)


def _fields_of(definition: LrpDefinition) -> tuple[str, ...]:
    """Return the fields that change in place. `resolve_to_self` puts the aliases in /etc/hosts."""
    return FIELDS if definition.resolve_to_self else (*FIELDS, "aliases")


def is_in_place(definition: LrpDefinition, path: str) -> bool:
    """Whether a field, such as `routes.http[0].port`, changes without replacing instances."""
    field = re.split(r"[.\[]", path)[0]
    return field in _fields_of(definition) or (field == "ports" and path.endswith(".public"))


def changed_in_place(stored: LrpDefinition, asked: LrpDefinition) -> LrpDefinition | None:
    """`stored` with what else `asked` says, completed; None: that takes other instances. `asked` is
    as a person wrote it."""
    made = _part(stored, is_seen=True)
    if not is_same_document(made, _part(asked, is_seen=True)):
        return None
    made.MergeFrom(_part(asked, is_seen=False))
    for port, given in zip(made.ports, asked.ports, strict=True):
        if given.HasField("public"):
            port.public = given.public
    fill_defaults(made)
    return made


def _part(definition: LrpDefinition, *, is_seen: bool) -> LrpDefinition:
    """What containers see of it, or the rest."""
    made = LrpDefinition()
    made.CopyFrom(definition)
    for name in LrpDefinition.DESCRIPTOR.fields_by_name:
        if is_seen is (name in _fields_of(definition)):
            made.ClearField(name)  # type: ignore[arg-type]
    for port in made.ports:
        port.ClearField("public")
    return made
