"""Decides which changes to an LRP's definition apply in place, without replacing its instances.

A field changes in place if no container depends on it. Examples are routes, aliases, the update
policy and annotations.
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


def _in_place_fields(definition: LrpDefinition) -> tuple[str, ...]:
    """Return the fields that can change without replacing instances.

    With `resolve_to_self`, the aliases are excluded, because they are written to /etc/hosts.
    """
    return FIELDS if definition.resolve_to_self else (*FIELDS, "aliases")


def is_in_place(definition: LrpDefinition, path: str) -> bool:
    """Whether a field, such as `routes.http[0].port`, changes without replacing instances."""
    field = re.split(r"[.\[]", path)[0]
    is_port_access = field == "ports" and path.endswith((".public", ".inferred"))
    return field in _in_place_fields(definition) or is_port_access


def changed_in_place(stored: LrpDefinition, requested: LrpDefinition) -> LrpDefinition | None:
    """Return `stored` with the in-place fields of `requested`, and with defaults filled in.

    Return None if the change requires new instances. `requested` is the definition as the user
    wrote it, without defaults.
    """
    result = _select_fields(stored, container_fields=True)
    if not is_same_document(result, _select_fields(requested, container_fields=True)):
        return None
    result.MergeFrom(_select_fields(requested, container_fields=False))
    for port, given in zip(result.ports, requested.ports, strict=True):
        port.inferred = given.inferred
        if given.HasField("public"):
            port.public = given.public
    fill_defaults(result)
    return result


def _select_fields(definition: LrpDefinition, *, container_fields: bool) -> LrpDefinition:
    """Return a copy of the definition with only the fields that containers depend on.

    If `container_fields` is false, the copy has only the remaining fields instead.
    """
    result = LrpDefinition()
    result.CopyFrom(definition)
    for name in LrpDefinition.DESCRIPTOR.fields_by_name:
        if container_fields is (name in _in_place_fields(definition)):
            result.ClearField(name)  # type: ignore[arg-type]
    for port in result.ports:
        port.ClearField("public")
        port.ClearField("inferred")
    return result
