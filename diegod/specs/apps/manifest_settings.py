"""Converts `env`, `secrets`, `schedules` and `build` of a manifest's application. Pure."""

import posixpath
from functools import partial

from diegod.models import limits
from diegod.models.validation import field_rules as rules
from diegod.models.validation.release_rules import schedule_problems
from diegod.models.validation.secret_rules import secret_reference, secret_references
from diegod.specs import secret_syntax
from diegod.specs.apps.manifest_keys import ManifestKeys
from diegod.specs.apps.manifest_values import at_most, duration_ms, memory_mb, parsed, require_valid
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposePart, ComposeText, mapping
from diegod.v1.app_pb2 import AppConfig, BuildConfig, BuildSteps
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference
from diegod.v1.record_pb2 import AppSchedule


def read_environment(keys: ManifestKeys, into: AppConfig | BuildConfig) -> None:
    if variables := keys.read("env", _environment):
        into.environment_variables.update(variables)
    for secret in keys.read("secrets", _secrets) or ():
        into.secrets.append(secret)
        if secret.environment_variable in into.environment_variables:
            keys.reject("secrets", f"{secret.environment_variable} is also in env: remove one")


def read_build(app: ManifestKeys, build: BuildConfig) -> None:
    if (given := app.read("build", mapping)) is None:
        return
    keys = app.inner(given, "build")
    read_environment(keys, build)
    build.base_image = keys.read("base-image", values.text) or ""
    if size_mb := keys.read("memory", memory_mb):
        build.memory_mb = size_mb
    timeout_ms = keys.read("timeout", duration_ms(0, limits.EXECUTION_TIMEOUT_MS_MAX))
    if timeout_ms is not None:
        build.timeout_ms = timeout_ms
    build.builder = keys.read("builder", values.text) or ""
    if (steps := _steps(keys)).ByteSize():
        build.steps.CopyFrom(steps)
    keys.finish(is_strict=True)


def _steps(keys: ManifestKeys) -> BuildSteps:
    steps = BuildSteps(
        command=(keys.read("command", values.text) or "").strip(),
        packages=keys.read("packages", _words),
        extras=keys.read("extras", _words),
        dockerfile=keys.read("dockerfile", _relative_path) or "",
        target=keys.read("target", values.text) or "",
        context=keys.read("context", _relative_path) or "",
    )
    keys.validate(rules.argument("command", steps.command), {})
    if {*steps.context.split("/")} - {"", ".", ".."}:
        keys.reject("context", "must be a directory above the app's, such as ../..")
    if steps.dockerfile or steps.target:
        for key in (each for each in ("command", "packages", "extras") if getattr(steps, each)):
            keys.reject(key, "does not apply to a Dockerfile: move it into that file")
    return steps


def _words(part: ComposePart) -> list[str]:
    return [word for each in values.texts(part) for word in each.replace(",", " ").split()]


def _relative_path(part: ComposePart) -> str:
    path = posixpath.normpath(values.text(part).strip().replace("\\", "/"))
    if path.startswith("/") or not path.isprintable():
        raise ComposeError("must be a path that is relative to the app's directory", part.place)
    return path


def read_schedules(app: ManifestKeys, config: AppConfig) -> None:
    entries = partial(at_most, limits.APP_SCHEDULES_MAX)
    given = app.read("schedules", lambda part: [*map(mapping, entries(part))])
    for number, entry in enumerate(given or ()):
        keys = app.inner(entry, f"schedules[{number}]")
        schedule = AppSchedule(
            name=keys.read("name", values.text) or "",
            cron=keys.read("cron", values.text) or "",
            time_zone=keys.read("time-zone", values.text) or "",
            command=(keys.read("command", values.text) or "").strip(),
            timeout_ms=keys.read("timeout", duration_ms(0, limits.EXECUTION_TIMEOUT_MS_MAX)) or 0,
        )
        keys.finish(is_strict=True)
        keys.validate(schedule_problems(schedule), {})
        if any(each.name == schedule.name != "" for each in config.schedules):
            keys.reject("name", "another schedule has this name: rename one")
        config.schedules.append(schedule)


def _environment(part: ComposePart) -> dict[str, str]:
    variables = {}
    for name, value in mapping(part).members.items():
        if not isinstance(value, ComposeText):
            why = f"{rules.shortened(name)} must be a string: put its value in quotes"
            raise ComposeError(why, value.place)
        variables[name] = value.text or ""
        require_valid(rules.environment_name(rules.shortened(name), name), value)
    require_valid(rules.environment("env", variables), part)
    return variables


def _secrets(part: ComposePart) -> list[SecretReference]:
    secrets = []
    for each in at_most(limits.SECRET_REFERENCES_MAX, part):
        secrets.append(parsed(secret_syntax.reference, each))
        # The message omits the entry, which may be a value that was written here by mistake.
        if any(secret_reference("", secrets[-1])):
            why = "expected NAME/KEY=VARIABLE or NAME/KEY=/PATH, such as db/url=DATABASE_URL"
            raise ComposeError(why, each.place)
    require_valid(secret_references("secrets", LrpDefinition(secrets=secrets)), part)
    return secrets
