"""Decides what a push creates and sets for its manifest's declarations. Pure.

They only fill variables that nothing else sets, so they never replace data or a key.
"""

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field

from diegod.models.databases.names import DEFAULT_ENGINE_NAME, short_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import (
    BindingRequest,
    app_bindings,
    bound_database,
    has_variable,
    is_url,
    variable_problem,
)
from diegod.specs.apps.config import secret_target, variable_values
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.plans import engine_problems
from diegod.v1.app_pb2 import AppConfig, AppDatabase, GeneratedSecret
from diegod.v1.database_pb2 import Database, DatabaseDefinition, DatabaseOperation
from diegod.v1.definition_pb2 import SecretReference


@dataclass(frozen=True)
class AppResources:
    flags: AppConfig  # those of the command, and the variables that are added
    bindings: list[BindingRequest]  # those of the command, and of the declared databases
    #: The databases to create, enlarge or bind, and the secrets to generate unless they exist.
    needs: AppConfig = field(default_factory=AppConfig)
    notes: list[str] = field(default_factory=list)
    #: The apps whose declared databases this one may use.
    owners: set[str] = field(default_factory=set)


def generated_secret(app: str) -> str:
    return f"generated_{app}"


def generated_reference(app: str, variable: str) -> SecretReference:
    return SecretReference(name=generated_secret(app), key=variable, environment_variable=variable)


def enlargement(record: Database, declared: AppDatabase) -> DatabaseDefinition:
    """Return the declared options that exceed those of the record, which can be empty."""
    return DatabaseDefinition(
        memory_mb=declared.memory_mb if declared.memory_mb > record.memory_mb else 0,
        size_mb=declared.size_mb if declared.size_mb > record.size_mb else 0,
        extensions=[each for each in declared.extensions if each not in record.extensions],
    )


@dataclass(frozen=True, kw_only=True)
class ResourcePlanner:
    app: str
    manifest: AppConfig
    merged: AppConfig  # the push's configuration, before its bindings
    previous: AppConfig  # that of the current release. Empty for a new app
    unset: Sequence[str]
    records: Mapping[str, Database]  # the databases of the app's domain
    engine_named: Callable[[str], ManagedEngine]  # raises DeployError
    result: AppResources

    def add_databases(self) -> None:
        """Raises DeployError."""
        earlier = {each.name: each for each in self.previous.manifest.databases}
        for declared in self.manifest.databases:
            name, last = declared.name, earlier.get(declared.name)
            engine = self.engine_named(declared.engine or DEFAULT_ENGINE_NAME)
            variable = declared.variable or engine.variable
            urls = [secret_target(each) for each in self.previous.secrets if is_url(each)]
            if variable in self.unset and variable not in urls:
                last = None  # the user has removed the value that took its place
            is_free = not self._has_value(variable)
            is_bound = name in app_bindings(self.merged, self.app)
            if is_free and last and (declared == last or not is_bound):
                fix = f"To apply its declaration again, push with --unset {variable}"
                self.result.notes.append(f"{name} is declared, but remains unbound. {fix}")
            elif declared != last and (is_free or self._database_in(variable) == name):
                self._add_database(declared, last or AppDatabase(), engine, variable)
            elif declared != last:
                self._skip_database(name, variable)
        for each in self.result.bindings:
            _check_parts(each, self.merged)

    def _add_database(
        self, declared: AppDatabase, last: AppDatabase, engine: ManagedEngine, variable: str
    ) -> None:
        record, changed = self.records.get(declared.name, Database()), deepcopy(declared)
        for option in ("memory_mb", "size_mb"):
            if getattr(declared, option) == getattr(last, option):
                changed.ClearField(option)
            elif 0 < getattr(declared, option) < getattr(record, option):
                fix = f"To lower it, see `{short_command(record, 'db update')} --help`"
                what = option.removesuffix("_mb")
                self.result.notes.append(f"{declared.name} retains its larger {what}. {fix}")
        change = enlargement(record, changed)
        _check_database(declared, engine, variable, record, change)
        if not self._has_value(variable) or change.ByteSize() or not record.has_server:
            self.result.needs.databases.append(changed)
        if all(_variable(each) != variable for each in self.result.bindings):
            request = BindingRequest(declared.name, variable, engine=engine, scheme=declared.scheme)
            self.result.bindings.append(request)

    def _skip_database(self, name: str, variable: str) -> None:
        other = self._database_in(variable)
        if any(each.name == other for each in self.result.needs.databases):
            why = f"the manifest's databases {other} and {name} would both set {variable}"
            fix = "Give one of them another variable, such as `as: REPORTS_URL`"
            raise DeployError(Reason.INVALID_REQUEST, f"{why}. {fix}")
        own = f"is already set. To use the database instead, push with --unset {variable}"
        why = f"comes from database {other}" if other else own
        self.result.notes.append(f"{name} is not used, because {variable} {why}")

    def add_secrets(self, last: Sequence[GeneratedSecret]) -> None:
        """`last` are those of the previous attempt, which can have failed."""
        previous, flags = self.previous, self.result.flags
        for each in self.manifest.generated_secrets:
            name, is_set = each.variable, self.is_set(each.variable)
            fix = f"To replace it with a generated one, push with --unset {name}"
            if not is_set and (name in self.unset or name not in variable_values(previous)):
                self.generate(each)
            elif not is_set:  # this commit removes it from `env` or `secrets`, but data can need it
                flags.secrets.extend(x for x in previous.secrets if secret_target(x) == name)
                if name in previous.environment_variables:
                    flags.environment_variables[name] = previous.environment_variables[name]
                self.result.notes.append(f"{name} retains its value. {fix}")
            elif each not in last:
                if generated_reference(self.app, name) in self.merged.secrets:
                    fix = f"To replace it: diegod secret set {generated_secret(self.app)} {name}=-"
                self.result.notes.append(f"{name} is not generated, because it has a value. {fix}")

    def generate(self, secret: GeneratedSecret) -> None:
        self.result.flags.secrets.append(generated_reference(self.app, secret.variable))
        self.result.needs.generated_secrets.append(secret)

    def _database_in(self, variable: str) -> str:
        """Return the database whose URL the variable has after this push, or ""."""
        urls = (x for x in self.merged.secrets if secret_target(x) == variable and is_url(x))
        databases = [bound_database(each, self.app) for each in urls]
        databases += (x.database for x in self.result.bindings if _variable(x) == variable)
        return next(filter(None, databases), "")

    def _has_value(self, variable: str) -> bool:
        return has_variable(self.merged, variable) or bool(self._database_in(variable))

    def is_set(self, variable: str) -> bool:
        """A binding also sets the separate variables of its engine."""
        engines = (
            x.engine for x in self.result.bindings if x.engine and _variable(x) == x.engine.variable
        )
        derived = {name for each in engines for name in each.separate_variables}
        is_added = variable in derived or variable in variable_values(self.result.flags)
        return is_added or self._has_value(variable)


def _variable(request: BindingRequest) -> str:
    return request.variable or (request.engine.variable if request.engine else "")


def _check_parts(request: BindingRequest, config: AppConfig) -> None:
    parts = request.engine.binding_values("host", "role", "password") if request.engine else None
    for each in (x for x in config.references if x.source == _variable(request)):
        if parts and each.part not in parts:
            why = f"{each.variable}: a binding of database {request.database} has no {each.part}"
            raise DeployError(Reason.INVALID_REQUEST, why)


def _check_database(
    declared: AppDatabase,
    engine: ManagedEngine,
    variable: str,
    record: Database,
    change: DatabaseDefinition,
) -> None:
    subject, operation = f"the manifest's database {declared.name}", record.operation
    is_starting = (
        operation.kind == DatabaseOperation.CREATE and operation.state == operation.RUNNING
    )
    if record.engine not in ("", engine.name):
        why = f"{subject} exists with the engine {record.engine}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Correct its `engine` or its name")
    if record.name and not (record.has_server or is_starting):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"{subject} has no server, and a push does not start its retained data. To use that "
            f"data, first run `{short_command(record, 'db create')}`. For an empty database, first "
            f"run `{short_command(record, 'db rm', '--delete-data')}`",
        )
    problems = map(str, engine_problems(engine, record, change))
    if why := variable_problem(variable, engine) or next(problems, ""):
        raise DeployError(Reason.INVALID_REQUEST, f"{subject}: {why}")
