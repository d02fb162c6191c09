"""Converts `databases`, `generated-secrets` and `references` of a manifest's application. Pure."""

from collections.abc import Iterator
from functools import partial

from diegod.models import limits
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.lifecycle.apps import WEB, lrp_name
from diegod.models.validation import field_rules as rules
from diegod.models.validation.secret_rules import secret_key
from diegod.specs.apps.bindings import OWN_ADDRESS, has_variable
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_services import read_binding
from diegod.specs.apps.manifest_values import at_most, memory_mb, require_valid, size_mb
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, mapping
from diegod.specs.databases.binding_values import variable_problems
from diegod.v1.app_pb2 import AppConfig, AppDatabase, GeneratedSecret, VariableReference

BINDING_PARTS = ("url", "host", "port", "username", "password", "database")
ADDRESS_PARTS = ("url", "host", "hosts")
_OWN_URL = f"{OWN_ADDRESS}.url"
ENCODINGS = {name.lower(): number for name, number in GeneratedSecret.Encoding.items()}


def read_resources(app: ManifestKeys, name: str, config: AppConfig) -> None:
    """`config` must already have the manifest's variables, secrets and processes."""
    workloads = {lrp_name(name, each) for each in (WEB, *(x.type for x in config.processes))}
    for keys in _entries(app, "databases", limits.APP_DATABASES_MAX):
        database = _database(keys)
        if database.name in workloads:
            keys.reject("name", f"the app already has this host name. Use {database.name}-db")
        elif any(each.name == database.name for each in config.databases):
            keys.reject("name", "is listed twice. For a second variable, use `references`")
        config.databases.append(database)
    for reference in app.read("references", _references) or ():
        if has_variable(config, reference.variable):
            app.reject("references", f"{reference.variable} is also in env or secrets: remove one")
        config.references.append(reference)
    for keys in _entries(app, "generated-secrets", limits.SECRET_KEYS_MAX):
        secret = _generated_secret(keys)
        earlier = [each.variable for each in config.generated_secrets]
        if has_variable(config, secret.variable) or secret.variable in earlier:
            keys.reject("name", f"the manifest sets {secret.variable} twice: remove one")
        config.generated_secrets.append(secret)


def _entries(app: ManifestKeys, key: str, count: int) -> Iterator[ManifestKeys]:
    """Yield the keys of each entry of a list. A text is short for a mapping with only `name`."""
    for number, entry in enumerate(app.read(key, partial(at_most, count)) or ()):
        if not isinstance(entry, ComposeMap):
            entry = ComposeMap({"name": entry}, entry.place, {"name": entry.place})
        keys = app.inner(entry, f"{key}[{number}]")
        keys.require("name")
        yield keys
        keys.finish(is_strict=True)


def _database(keys: ManifestKeys) -> AppDatabase:
    variable, scheme = read_binding(keys)
    database = AppDatabase(
        name=keys.read("name", values.text) or "",
        engine=(keys.read("engine", values.text) or "").lower(),
        variable=variable,
        scheme=scheme,
        memory_mb=keys.read("memory", memory_mb) or 0,
        size_mb=keys.read("size", size_mb) or 0,
        extensions=keys.read("extensions", values.texts),
    )
    if not (keys.is_rejected or is_valid_name(database.name)):
        keys.reject("name", NAME_RULE)
    keys.validate(rules.plugin_name("engine", database.engine), {})
    return database


def _generated_secret(keys: ManifestKeys) -> GeneratedSecret:
    variable = keys.read("name", values.text) or ""
    # The message omits the entry, which may be NAME=VALUE.
    if not keys.is_rejected and (
        any(variable_problems("", variable)) or any(secret_key("", variable))
    ):
        keys.reject(
            "name", "must be the name of a variable that diegod does not set, such as SECRET_KEY"
        )
    if (encoding := keys.read("encoding", values.text) or "hex") not in ENCODINGS:
        keys.reject("encoding", f"must be one of {', '.join(ENCODINGS)}")
    if (count := keys.read("bytes", values.count)) is not None:
        bounds = (limits.GENERATED_SECRET_BYTES_MIN, limits.GENERATED_SECRET_BYTES_MAX)
        keys.validate(rules.between("bytes", count, *bounds), {})
    if keys.is_rejected:
        return GeneratedSecret()
    return GeneratedSecret(variable=variable, encoding=ENCODINGS[encoding], bytes=count or 0)


def _references(part: ComposePart) -> list[VariableReference]:
    members, references = mapping(part).members, []
    if len(members) > limits.SECRET_REFERENCES_MAX:
        raise ComposeError(f"at most {limits.SECRET_REFERENCES_MAX} are allowed", part.place)
    for variable, value in members.items():
        label = rules.shortened(variable)
        require_valid(variable_problems(label, variable), value)
        text = values.text(value)
        path = text.removeprefix(_OWN_URL) if text.startswith(f"{_OWN_URL}/") else ""
        require_valid(rules.url_path(label, path), value)
        source, _, name = text.removesuffix(path).rpartition(".")
        parts = ADDRESS_PARTS if source == OWN_ADDRESS else BINDING_PARTS
        # The message omits the text, which may be a value that was written here by mistake.
        if name not in parts or any(variable_problems("", source)):
            why = (
                f"{label}: expected app.url, app.host, app.hosts, or the variable of a database "
                f"and a part, such as DATABASE_URL.host. The parts are {', '.join(BINDING_PARTS)}"
            )
            raise ComposeError(why, value.place)
        if source in members:
            raise ComposeError(f"{label}: {source} is itself a reference", value.place)
        references.append(VariableReference(variable=variable, source=source, part=name, path=path))
    return references
