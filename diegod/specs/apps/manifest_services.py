"""Converts `services` of a manifest's application to requests for database bindings. Pure."""

from diegod.models.validation.field_rules import environment_name
from diegod.specs.apps.bindings import NO_BROKER, BindingRequest
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_reading import with_values
from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.parts import ComposeError, ComposeList, ComposeMap, ComposePart, shown
from diegod.specs.databases.names import is_valid_name


def read_services(keys: ManifestKeys) -> tuple[BindingRequest, ...]:
    """Return the entries that can name a database. Other entries cause only a warning."""
    part = keys.given.get("services")
    entries = part.items if isinstance(part, ComposeList) else (part,) if part else ()
    requests, reason = [], ""
    for entry in entries:
        try:
            requests.append(_request(with_values(entry, keys.variables or {}, keys.budget)))
        except ComposeError as error:
            reason = str(error)
    for each in (each for each in requests if each.variable):
        keys.validate(environment_name("services", each.variable), {})
    if reason:
        keys.note("services", Conversion.LEFT_OUT, f"{reason}; {NO_BROKER}", breaking=True)
    else:
        keys.note("services", Conversion.TAKEN, "")
    return tuple(requests)


def _request(entry: ComposePart) -> BindingRequest:
    name, variable = entry, None
    if isinstance(entry, ComposeMap):
        name, variable = entry.get("name") or entry, entry.get("as")
    if not is_valid_name(database := values.text(name)):
        raise ComposeError(f"{shown(name)} is not the name of a database", entry.place)
    return BindingRequest(database, values.text(variable) if variable else "", str(entry.place))
