"""Reads and changes an app's database bindings, which are references to binding secrets. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from diegod.database_tools.layout import READER_PREFIX
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.config import (
    AppConfigError,
    merge_environment,
    referring,
    secret_target,
    unset_variables,
    variable_values,
)
from diegod.specs.databases import credentials
from diegod.specs.databases.binding_values import (
    DEFAULT_VARIABLES,
    FRAMEWORK_VARIABLES,
    JDBC_URLS,
    MARIADB_SCHEME,
    MYSQL_SCHEMES,
    SQL_VARIABLE,
    chosen_scheme,
    scheme_of,
    url_key,
    variable_groups,
    variable_problems,
    without_scheme,
)
from diegod.specs.databases.credentials import URL_KEY, Binding, binding_of
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.app_pb2 import AppConfig, BuildConfig, VariableReference
from diegod.v1.definition_pb2 import SecretReference

NO_BROKER = (
    "there is no service broker, and VCAP_SERVICES is not set. List a database under `databases`, "
    "or run the service with `diegod lrp run` and pass its address with `diegod app env`"
)
#: As the source of a reference: the app's own address.
OWN_ADDRESS = "app"
#: If the user has set a variable of a group, a binding adds none of that group.
_GROUPS = (
    credentials.SPRING,
    credentials.JDBC,
    (credentials.LARAVEL_URL, credentials.LARAVEL_DRIVER, "DB_HOST"),
    *((each,) for each in credentials.RAILS.values()),
)


@dataclass(frozen=True)
class BindingRequest:
    database: str
    variable: str = ""  # empty: that of the engine
    place: str = ""  # FILE:LINE for an entry of `services`, which is skipped if it cannot be bound
    engine: ManagedEngine | None = None  # None until the database is found, or without its plugin
    is_read_only: bool = False
    missing_plugin: str = ""
    scheme: str = ""  # of the URL. Empty: the present one, or that of the engine
    original_scheme: str = ""  # for a copy of an app. It applies if the engine has it


def bound_database(reference: SecretReference, app: str) -> str:
    """Return "" unless the reference is part of a binding of this app."""
    binding = binding_of(reference.name)
    return binding.database if binding.name == app else ""


def used_bindings(config: AppConfig, app: str) -> set[Binding]:
    found = (binding_of(each.name) for each in (*config.secrets, *config.build.secrets))
    return {each for each in found if each.name == app}


def app_bindings(config: AppConfig, app: str) -> dict[str, list[str]]:
    """Return the variables and files that each bound database provides."""
    found: dict[str, list[str]] = {}
    for each in (*config.secrets, *config.build.secrets):
        if database := bound_database(each, app):
            found.setdefault(database, []).append(secret_target(each))
    return found


def used_variables(
    config: AppConfig, app: str, *, is_image: bool
) -> Iterable[tuple[str, list[str]]]:
    """Like `app_bindings`, without the forms that an app gets only in case it reads them."""

    def is_spare(reference: SecretReference) -> bool:
        is_added = is_implied(reference, config, app) and not is_url(reference)
        return is_added and (is_image or _is_separate(reference))

    used = AppConfig(secrets=[x for x in config.secrets if not is_spare(x)], build=config.build)
    return app_bindings(used, app).items()


def switched_databases(
    before: Iterable[SecretReference], after: Iterable[SecretReference], name: str
) -> dict[str, tuple[str, str]]:
    """Return the old and the new database of each variable or file whose database has changed."""
    old, new = ({secret_target(x): bound_database(x, name) for x in y} for y in (before, after))
    return {x: (old[x], new[x]) for x in old if old[x] and new.get(x) and old[x] != new[x]}


def with_databases(config: AppConfig, app: str) -> BuildConfig:
    """Return the build's settings, with the app's bindings if an operator has requested them."""
    build = BuildConfig()
    build.CopyFrom(config.build)
    if build.uses_databases:
        bound = [each for each in config.secrets if bound_database(each, app)]
        merge_environment(build, BuildConfig(secrets=bound))
    return build


def is_implied(reference: SecretReference, config: AppConfig, app: str) -> bool:
    """Whether an entry of `services` creates this reference."""
    variable, key = reference.environment_variable, without_scheme(reference.key)
    if variable in referring(config):
        return False
    is_added = key == variable and (key in config.database_variables or _is_separate(reference))
    is_usual = bound_database(reference, app) and not binding_of(reference.name).prefix
    return bool(is_usual and ((is_url(reference) and variable) or is_added))


def is_url(reference: SecretReference) -> bool:
    return without_scheme(reference.key) == URL_KEY


def _is_separate(reference: SecretReference) -> bool:
    """Whether a binding's reference is one of its engine's `separate_variables`."""
    name = reference.environment_variable
    return reference.key == name and name.isupper() and name not in FRAMEWORK_VARIABLES


def apply_requests(config: AppConfig, app: str, requests: Iterable[BindingRequest]) -> list[str]:
    """Add the bindings of a push, and return notes. Raises AppConfigError."""
    notes = []
    bound = {bound_database(each, app) for each in config.secrets if is_url(each)}
    for each in requests:
        if why := each.engine and scheme_problem(each.scheme, each.engine):
            raise AppConfigError(f"{each.place or each.database}: {why}")
        variable = each.variable or (each.engine.variable if each.engine else "")
        present = bound_database(_reference(config, variable), app)
        if present == each.database:
            _choose_scheme(config, variable, each)
        if present == each.database or (not each.variable and each.database in bound):
            continue
        if each.place and present:
            notes.append(
                f"{each.place}: {each.database} is not bound, because {variable} comes from "
                f"database {present}. Edit the manifest: in services, replace {each.database} with "
                f"{present}. To switch instead, see `diegod db bind --help`"
            )
            continue
        try:
            notes += add_binding(config, app, each)
        except AppConfigError as error:
            if not each.place:
                raise
            notes.append(f"{each.place}: {error}")
    return [*notes, *add_derived_variables(config, app)]


def add_binding(
    config: AppConfig, app: str, request: BindingRequest, *, replace: bool = False
) -> list[str]:
    """Add a database binding to the configuration, and return notes. Raises AppConfigError."""
    name, engine = request.database, request.engine
    if engine is None:
        raise AppConfigError(f"{name} is not bound, because {request.missing_plugin}")
    variable = request.variable or engine.variable
    secret = Binding(name, app, READER_PREFIX if request.is_read_only else "").secret
    if why := variable_problem(variable, engine) or scheme_problem(request.scheme, engine):
        raise AppConfigError(f"{name} is not bound: {why}")
    if variable in (*engine.separate_variables, *FRAMEWORK_VARIABLES) and "URL" not in variable:
        why = f"a binding sets {variable} to another value. Choose a name such as REPORTS_URL"
        raise AppConfigError(f"{name} is not bound: {why}")
    present = _reference(config, variable)
    old = bound_database(present, app)
    if present.name != secret and not replace and has_variable(config, variable):
        origin = f"comes from database {old}" if old else "is already set"
        origin += ", with other permissions" if old == name else ""
        access = " --read-only" if request.is_read_only else ""
        flag = f" --as {variable}" if request.variable else ""
        raise AppConfigError(
            f"{name} is not bound, because {variable} {origin}. To replace it, run `diegod db bind "
            f"{name} {app}{access}{flag} --replace`. To use both, run `diegod db bind {name} "
            f"{app}{access} --as OTHER_URL`"
        )
    is_primary = variable == engine.variable
    if old and is_primary:
        _switch_primary(config, present.name, secret, engine)
    elif present.name != secret:
        key = engine.url_key if is_primary else URL_KEY
        key = present.key if old and chosen_scheme(present.key) in engine.schemes else key
        url = SecretReference(name=secret, key=key, environment_variable=variable)
        merge_environment(config, AppConfig(secrets=[url]))
    _choose_scheme(config, variable, request)
    return [*_add_separate(config, app, secret, engine, replace=replace)] if is_primary else []


def _choose_scheme(config: AppConfig, variable: str, request: BindingRequest) -> None:
    reference, scheme = _reference(config, variable), request.scheme or request.original_scheme
    if request.engine and scheme in request.engine.schemes and is_url(reference):
        reference.key = url_key(scheme)


def scheme_problem(scheme: str, engine: ManagedEngine) -> str:
    if scheme in ("", *engine.schemes):
        return ""
    return f"the scheme for {engine.title} must be {' or '.join(engine.schemes)}"


def _switch_primary(config: AppConfig, old: str, new: str, engine: ManagedEngine) -> None:
    """Move the references to another binding, which can have another engine."""
    keys = engine.binding_values("host", "role", "password")
    for scope in (config, config.build):
        remove_where(
            scope.secrets, lambda x: x.name == old and _is_separate(x) and x.key not in keys
        )
        for each in (x for x in scope.secrets if x.name == old):
            each.name = new
            if each.key not in keys:
                each.key = without_scheme(each.key)
            elif each.key in JDBC_URLS and old != new and engine.schemes[0] == "mysql":
                each.key += ".mysql"
    if (primary := _reference(config, engine.variable)).key == URL_KEY:
        primary.key = engine.url_key


def _add_separate(
    config: AppConfig, app: str, secret: str, engine: ManagedEngine, *, replace: bool
) -> Iterator[str]:
    for group in variable_groups(engine.separate_variables):
        needed = [each for each in group if _reference(config, each).name != secret]
        needed = [each for each in needed if each not in referring(config)]
        if not replace and (own := [each for each in needed if has_variable(config, each)]):
            yield own_variables_note(app, own, group, binding_of(secret).database)
        else:
            added = [SecretReference(name=secret, key=x, environment_variable=x) for x in needed]
            merge_environment(config, AppConfig(secrets=added))


def own_variables_note(name: str, own: Iterable[str], group: Iterable[str], database: str) -> str:
    return (
        f"{name} has its own {', '.join(own)}, so it gets none of {', '.join(group)} from "
        f"{database}. To get them, run `diegod db bind {database} {name} --replace`"
    )


def variable_problem(variable: str, engine: ManagedEngine) -> str:
    if variable in DEFAULT_VARIABLES - {engine.variable}:
        return f"{variable} is not for {engine.title}"
    return next(map(str, variable_problems("variable", variable)), "")


def rename_secret(references: Iterable[SecretReference], old: str, new: str) -> None:
    for each in references:
        if each.name == old:
            each.name = new


def add_derived_variables(config: AppConfig, app: str) -> list[str]:
    """Set the variables that follow the bindings' URLs, and return notes."""
    _resolve_references(config, app)
    notes = _add_framework_variables(config, app)
    _resolve_references(config, app)  # the scheme of a URL can have changed
    return [*notes, *(why for _, why in _unbound(config))]


def _resolve_references(config: AppConfig, app: str) -> None:
    for each in (x for x in config.references if x.source != OWN_ADDRESS):
        url, present = _reference(config, each.source), _reference(config, each.variable)
        if not (bound_database(url, app) and is_url(url)):
            remove_where(config.secrets, present.__eq__)
            continue
        if not present.name:
            present = config.secrets.add(environment_variable=each.variable)
        present.name, present.key = url.name, url.key if each.part == URL_KEY else each.part


def _unbound(config: AppConfig) -> Iterator[tuple[VariableReference, str]]:
    for x in config.references:
        if x.source != OWN_ADDRESS and not _reference(config, x.variable).name:
            yield x, f"{x.variable} has no value, because no bound database provides {x.source}"


def check_references(config: AppConfig, previous: AppConfig) -> None:
    """Raise DeployError if a new reference has no binding. The app could use a default instead."""
    if problems := [why for each, why in _unbound(config) if each not in previous.references]:
        fix = "Add a database to `databases` or --db, or set the variable with -e"
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed. {fix}", problems)


def _add_framework_variables(config: AppConfig, app: str) -> list[str]:
    """Set `database_variables` from the binding that provides DATABASE_URL, and return notes."""
    primary = _reference(config, SQL_VARIABLE)
    if not (database := bound_database(primary, app)):
        return []
    read = {x for group in _GROUPS if {*group} & {*config.database_variables} for x in group}
    unset_variables(config, [*read.intersection(config.default_variables)], in_builds=False)
    variables, notes = config.environment_variables, []
    for each in config.secrets:
        is_named = without_scheme(each.key) == secret_target(each)
        is_named &= secret_target(each) not in referring(config)
        if bound_database(each, app) and is_named and not _is_separate(each):
            each.name = primary.name
    present = {*variables, *map(secret_target, config.secrets)}
    own = present - {secret_target(each) for each in config.secrets if each.name == primary.name}
    is_mysql = scheme_of(primary.key) in (*MYSQL_SCHEMES, MARIADB_SCHEME)
    if variables.get(credentials.LARAVEL_DRIVER) in (
        ("mysql", "mariadb") if is_mysql else ["pgsql"]
    ):
        own.discard(credentials.LARAVEL_DRIVER)
    for group in _GROUPS:
        needed = [each for each in group if each in config.database_variables]
        if needed and (conflicts := [each for each in group if each in own]):
            notes.append(
                f"{app} has its own {', '.join(conflicts)}, so it may not connect to {database}. "
                f"To use the binding, run `diegod app env {app} --unset "
                f"{' --unset '.join(conflicts)}`"
            )
        else:
            for name in (each for each in needed if each not in present):
                key = f"{name}.mysql" if is_mysql and name in JDBC_URLS else name
                config.secrets.add(name=primary.name, key=key, environment_variable=name)
    if is_mysql:
        _select_schemes(config, primary)
    return notes


def _select_schemes(config: AppConfig, primary: SecretReference) -> None:
    """Give each URL of a MySQL binding the scheme of the app's driver."""
    drivers, chosen = config.database_variables, chosen_scheme(primary.key)
    rails = next((x for x in MYSQL_SCHEMES if x in drivers), MYSQL_SCHEMES[0])
    jdbc = MARIADB_SCHEME if chosen or MARIADB_SCHEME in drivers else "mysql"
    for each in (x for x in config.secrets if x.name == primary.name):
        variable, key = each.environment_variable, without_scheme(each.key)
        if (variable, key) == (SQL_VARIABLE, URL_KEY):
            each.key = url_key(chosen or rails)
        elif variable == key and key in credentials.RAILS.values():
            each.key = f"{key}.{rails}"
        # If a JDBC URL's key has no scheme, its secret can be older than those keys.
        elif variable == key and key in JDBC_URLS and (chosen or scheme_of(each.key)):
            each.key = f"{key}.{jdbc}"


def remove_binding(config: AppConfig, app: str, database: str) -> None:
    for scope in (config, config.build):
        remove_where(scope.secrets, lambda each: bound_database(each, app) == database)


def has_variable(config: AppConfig, variable: str) -> bool:
    return variable in (*variable_values(config), *referring(config))


def _reference(config: AppConfig, variable: str) -> SecretReference:
    return next((x for x in config.secrets if secret_target(x) == variable), SecretReference())
