"""Converts `services` of a manifest's application to requests for database bindings. Pure."""

from diegod.models.databases.names import is_valid_name
from diegod.specs.apps.bindings import NO_BROKER, BindingRequest
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_reading import with_values
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeList,
    ComposeMap,
    ComposePart,
    shown,
)
from diegod.specs.databases.binding_values import scheme_problems, variable_problems


def read_services(keys: ManifestKeys) -> tuple[BindingRequest, ...]:
    """Return the entries that can name a database. Other entries cause only a warning."""
    part = keys.given.get("services")
    entries = part.items if isinstance(part, ComposeList) else (part,) if part else ()
    requests = []
    for number, entry in enumerate(entries):
        path = f"services[{number}]"
        try:
            given = with_values(entry, keys.variables or {}, keys.budget)
            name = _database(given)
        except ComposeError as error:
            keys.note("services", Conversion.LEFT_OUT, f"{error}; {NO_BROKER}", breaking=True)
        else:
            variable, scheme = (
                _options(keys.inner(given, path)) if isinstance(given, ComposeMap) else ("", "")
            )
            requests.append(BindingRequest(name, variable, str(entry.place), scheme=scheme))
    if len(requests) == len(entries):
        keys.note("services", Conversion.TAKEN, "")
    return tuple(requests)


def _database(entry: ComposePart) -> str:
    name = (entry.get("name") or entry) if isinstance(entry, ComposeMap) else entry
    if not is_valid_name(database := values.text(name)):
        raise ComposeError(f"{shown(name)} is not the name of a database", entry.place)
    return database


def _options(keys: ManifestKeys) -> tuple[str, str]:
    keys.read("name", values.text)
    options = read_binding(keys)
    keys.note("binding_name", Conversion.LEFT_OUT, "to name the URL's variable, use `as`")
    keys.note("parameters", Conversion.LEFT_OUT, "a binding has no parameters: remove the key")
    keys.finish()
    return options


def read_binding(keys: ManifestKeys) -> tuple[str, str]:
    """Return the variable and the scheme of a database's URL."""
    if variable := keys.read("as", values.text) or "":
        keys.validate(variable_problems("as", variable), {})
    scheme = keys.read("scheme", values.text) or ""
    keys.validate(scheme_problems("scheme", scheme), {})
    return variable, scheme
