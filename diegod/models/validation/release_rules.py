"""Validates a release of an app.

The task and LRP definitions that are derived from a release are fully validated when they are
submitted. The rules in this module reject a mistake earlier, before the release command runs.
"""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.backend_choice import backend_name
from diegod.models.errors import Problem
from diegod.models.schedules import cron
from diegod.models.validation import field_rules as rules
from diegod.models.validation.http_check_rules import http_check_options
from diegod.models.validation.secret_rules import secret_references
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import AppSchedule

_PROCESS_BOUNDS = {
    "instances": (0, limits.INSTANCES_MAX),
    "memory_mb": (limits.MEMORY_MB_MIN, limits.MEMORY_MB_MAX),
    "disk_mb": (0, limits.DISK_MB_MAX),
    "start_timeout_ms": (0, limits.START_TIMEOUT_MS_MAX),
}


def release_problems(release: Release) -> Iterator[Problem]:
    size, allowed = release.ByteSize(), limits.RELEASE_BYTES_MAX
    if size > allowed:
        yield Problem("", f"the release is {size} bytes long, at most {allowed} are allowed")
        return
    yield from rules.rootfs("image", release.image)
    yield from rules.plugin_name("builder", release.builder)
    yield from rules.url_path("rollout_check.path", release.rollout_check.path)
    yield from http_check_options("rollout_check", release.rollout_check)
    yield from config_problems("config", release.config)
    for at in (each.backup_at for each in release.database_moments):
        if at.nanos or not 0 <= at.seconds < 2**33:
            yield Problem("database_moments.backup_at", "must be a whole second since 1970")


def config_problems(path: str, config: AppConfig) -> Iterator[Problem]:
    yield from _environment(path, config)
    yield from _environment(f"{path}.build", config.build)
    yield from rules.argument(f"{path}.release_command", config.release_command)
    yield from _schedules(f"{path}.schedules", config)
    yield from backend_name(f"{path}.backend", config.backend)
    path, count, allowed = f"{path}.processes", len(config.processes), limits.APP_PROCESS_TYPES_MAX
    if count > allowed:
        yield Problem(path, f"{count} process types, at most {allowed} are allowed")
        return
    for number, process in enumerate(config.processes):
        yield from _process(f"{path}[{number}]", process)
    yield from rules.unique(path, (each.type for each in config.processes), ".type")


def schedule_problems(schedule: AppSchedule) -> Iterator[Problem]:
    too_long = [*rules.at_most_bytes("name", schedule.name, limits.APP_SCHEDULE_NAME_BYTES_MAX)]
    yield from too_long or rules.guid("name", schedule.name)
    missing = [*rules.required("cron", schedule.cron)]
    yield from missing or cron.problems(schedule.cron, schedule.time_zone)
    yield from rules.between("timeout", schedule.timeout_ms, 0, limits.EXECUTION_TIMEOUT_MS_MAX)
    command = schedule.command
    yield from rules.required("command", command.strip())
    too_long = [*rules.at_most_bytes("command", command, limits.APP_SCHEDULE_COMMAND_BYTES_MAX)]
    yield from too_long or rules.argument("command", command)


def _schedules(path: str, config: AppConfig) -> Iterator[Problem]:
    count, allowed = len(config.schedules), limits.APP_SCHEDULES_MAX
    if count > allowed:
        yield Problem(path, f"{count} schedules, at most {allowed} are allowed")
        return
    for number, schedule in enumerate(config.schedules):
        for problem in schedule_problems(schedule):
            yield Problem(f"{path}[{number}].{problem.path}", problem.message)
    yield from rules.unique(path, (each.name for each in config.schedules), ".name")


def _environment(path: str, config: AppConfig | BuildConfig) -> Iterator[Problem]:
    variables = config.environment_variables
    yield from rules.environment(f"{path}.environment_variables", variables)
    as_lrp = LrpDefinition(environment_variables=variables, secrets=config.secrets)
    yield from secret_references(f"{path}.secrets", as_lrp)


def _process(path: str, process: AppProcess) -> Iterator[Problem]:
    too_long = [*rules.at_most_bytes(f"{path}.type", process.type, limits.APP_NAME_BYTES_MAX)]
    yield from too_long or rules.guid(f"{path}.type", process.type)
    yield from rules.argument(f"{path}.command", process.command)
    yield from rules.url_path(f"{path}.health_check_path", process.health_check_path)
    yield from rules.url_path(f"{path}.readiness_check_path", process.readiness_check_path)
    for field, value in process.ListFields():
        if bounds := _PROCESS_BOUNDS.get(field.name):
            yield from rules.between(f"{path}.{field.name}", value, *bounds)
