"""Reads and changes an app's database bindings, which are references to binding secrets. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass

from diegod.database_tools.layout import READER_PREFIX
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.validation.field_rules import environment_name
from diegod.specs.apps.config import AppConfigError, merge_environment, secret_target
from diegod.specs.databases import credentials
from diegod.specs.databases.credentials import URL_KEY, Binding, binding_of
from diegod.specs.databases.engine import DatabaseEngine
from diegod.specs.databases.engines import DEFAULT_ENGINE, ENGINES
from diegod.v1.app_pb2 import AppConfig, BuildConfig
from diegod.v1.definition_pb2 import SecretReference

NO_BROKER = (
    "there is no service broker, and VCAP_SERVICES is not set. Create a database with "
    "`diegod db create`, or run the service with `diegod lrp run` and pass its address with "
    "`diegod app env`"
)
DEFAULT_VARIABLES = {each.variable for each in ENGINES}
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
    engine: DatabaseEngine = DEFAULT_ENGINE  # assumed until the database is found
    is_read_only: bool = False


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
    variable = reference.environment_variable
    is_added = reference.key == variable and variable in config.database_variables
    is_url = reference.key == URL_KEY and variable
    is_usual = bound_database(reference, app) and not binding_of(reference.name).prefix
    return bool(is_usual and (is_url or is_added))


def apply_requests(config: AppConfig, app: str, requests: Iterable[BindingRequest]) -> list[str]:
    """Add the bindings of a push, and return notes. Raises AppConfigError."""
    notes = []
    bound = {bound_database(each, app) for each in config.secrets if each.key == URL_KEY}
    for each in requests:
        variable = each.variable or each.engine.variable
        present = bound_database(_reference(config, variable), app)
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
            add_binding(config, app, each)
        except AppConfigError as error:
            if not each.place:
                raise
            notes.append(f"{each.place}: {error}")
    return [*notes, *add_framework_variables(config, app)]


def add_binding(
    config: AppConfig, app: str, request: BindingRequest, *, replace: bool = False
) -> None:
    """Add a database binding to the configuration. Raises AppConfigError."""
    name, engine = request.database, request.engine
    variable = request.variable or engine.variable
    secret = Binding(name, app, READER_PREFIX if request.is_read_only else "").secret
    if why := variable_problem(variable, engine):
        raise AppConfigError(f"{name} is not bound: {why}")
    present = _reference(config, variable)
    old = bound_database(present, app)
    if present.name == secret:
        return
    if not replace and has_variable(config, variable):
        origin = f"comes from database {old}" if old else "is already set"
        origin += ", with other permissions" if old == name else ""
        access = " --read-only" if request.is_read_only else ""
        flag = f" --as {variable}" if request.variable else ""
        raise AppConfigError(
            f"{name} is not bound, because {variable} {origin}. To replace it, run `diegod db bind "
            f"{name} {app}{access}{flag} --replace`. To use both, run `diegod db bind {name} "
            f"{app}{access} --as OTHER_URL`"
        )
    if old and variable == engine.variable:
        rename_secret((*config.secrets, *config.build.secrets), present.name, secret)
    else:
        url = SecretReference(name=secret, key=URL_KEY, environment_variable=variable)
        merge_environment(config, AppConfig(secrets=[url]))


def variable_problem(variable: str, engine: DatabaseEngine) -> str:
    if variable in DEFAULT_VARIABLES - {engine.variable}:
        return f"{variable} is not for {engine.title}"
    return next(map(str, environment_name("variable", variable)), "")


def rename_secret(references: Iterable[SecretReference], old: str, new: str) -> None:
    for each in references:
        if each.name == old:
            each.name = new


def add_framework_variables(config: AppConfig, app: str) -> list[str]:
    """Set `database_variables` from the binding that provides DATABASE_URL, and return notes."""
    primary = _reference(config, DEFAULT_ENGINE.variable)
    if not (database := bound_database(primary, app)):
        return []
    variables, notes = config.environment_variables, []
    for each in config.secrets:
        if bound_database(each, app) and each.key == secret_target(each):
            each.name = primary.name
    present = {*variables, *map(secret_target, config.secrets)}
    own = present - {secret_target(each) for each in config.secrets if each.name == primary.name}
    if variables.get(credentials.LARAVEL_DRIVER) == "pgsql":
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
                config.secrets.add(name=primary.name, key=name, environment_variable=name)
    return notes


def remove_binding(config: AppConfig, app: str, database: str) -> None:
    for scope in (config, config.build):
        remove_where(scope.secrets, lambda each: bound_database(each, app) == database)


def retain_bindings(config: AppConfig, current: AppConfig, app: str) -> None:
    """For a rollback: a variable that is bound in either release gets its state in `current`."""
    _retain(config, current, app)
    _retain(config.build, current.build, app)
    add_framework_variables(config, app)


def _retain(old: AppConfig | BuildConfig, now: AppConfig | BuildConfig, app: str) -> None:
    bound = {
        secret_target(each) for each in (*old.secrets, *now.secrets) if bound_database(each, app)
    }
    variables = {name: x for name, x in now.environment_variables.items() if name in bound}
    secrets = [each for each in now.secrets if secret_target(each) in bound]
    remove_where(old.secrets, lambda each: secret_target(each) in bound)
    merge_environment(old, AppConfig(environment_variables=variables, secrets=secrets))


def has_variable(config: AppConfig, variable: str) -> bool:
    return variable in (*config.environment_variables, *map(secret_target, config.secrets))


def _reference(config: AppConfig, variable: str) -> SecretReference:
    return next((x for x in config.secrets if secret_target(x) == variable), SecretReference())
