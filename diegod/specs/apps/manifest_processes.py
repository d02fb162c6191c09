"""Converts the process settings, `processes` and `sidecars` of a manifest's application. Pure."""

import re

from diegod.models import limits
from diegod.models.validation import field_rules as rules
from diegod.specs.apps.manifest_keys import ManifestKeys, require_valid
from diegod.specs.apps.procfile import PROCESS_TYPE, WEB
from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.parts import ComposeError, ComposeMap, ComposePart, listed, mapping, shown
from diegod.v1.app_pb2 import AppProcess

_CHECKS = {
    "port": AppProcess.PORT,
    "http": AppProcess.HTTP,
    "process": AppProcess.PROCESS,
    "none": AppProcess.PROCESS,
}
#: Key, in seconds -> the field of AppProcess.
_DURATIONS = {
    "timeout": "start_timeout_ms",
    "health-check-invocation-timeout": "health_check_timeout_ms",
    "health-check-interval": "health_check_interval_ms",
    "readiness-health-check-invocation-timeout": "readiness_check_timeout_ms",
    "readiness-health-check-interval": "readiness_check_interval_ms",
}


def read_processes(app: ManifestKeys) -> list[AppProcess]:
    """The application's own keys apply to `web`, and an entry of `processes` overrides them."""
    web = _process(app)
    processes = {WEB: web} if web.ByteSize() else {}
    for number, entry in enumerate(app.read("processes", mappings) or ()):
        keys = app.inner(entry, f"processes[{number}]")
        name, process = keys.read("type", _process_type), _process(keys)
        if name:
            processes.setdefault(name, AppProcess()).MergeFrom(process)
        _require(keys, "type")
        keys.finish()
    for number, entry in enumerate(app.read("sidecars", mappings) or ()):
        _add_sidecar(app.inner(entry, f"sidecars[{number}]"), processes)
    for name, process in processes.items():
        process.type = name
    return list(processes.values())


def mappings(part: ComposePart) -> list[ComposeMap]:
    return [mapping(each) for each in listed(part)]


def _require(keys: ManifestKeys, *names: str) -> None:
    for name in names:
        if keys.given.get(name) is None:
            keys.report.add(keys.given.place, keys.path, Conversion.REFUSED, f"{name} is required")


def _process(keys: ManifestKeys) -> AppProcess:
    disk_mb = keys.read("disk_quota", _size_mb), keys.read("disk-quota", _size_mb)
    process = AppProcess(
        command=keys.read("command", _command) or "",
        instances=keys.read("instances", _instances),
        memory_mb=keys.read("memory", _memory_mb),
        disk_mb=disk_mb[0] or disk_mb[1],
    )
    process.health_check, process.health_check_path = _check(keys, "health-check")
    process.readiness_check, process.readiness_check_path = _check(keys, "readiness-health-check")
    for key, field in _DURATIONS.items():
        if time_ms := keys.read(key, _seconds_as_ms):
            setattr(process, field, time_ms)
    for key in ("log-rate-limit-per-second", "log-rate-limit"):
        keys.note(key, Conversion.LEFT_OUT, "an app has no log rate limit: remove the key")
    keys.note("user", Conversion.LEFT_OUT, "set the user with USER in a Dockerfile")
    return process


def _check(keys: ManifestKeys, prefix: str) -> tuple[AppProcess.HealthCheck.ValueType, str]:
    kind = keys.read(f"{prefix}-type", _check_type)
    path = keys.read(f"{prefix}-http-endpoint", _check_path) or ""
    if path and kind not in (None, AppProcess.HTTP):
        keys.note(f"{prefix}-http-endpoint", Conversion.LEFT_OUT, f"set {prefix}-type to http")
        path = ""
    return kind or (AppProcess.HTTP if path else AppProcess.DEFAULT), path


def _add_sidecar(keys: ManifestKeys, processes: dict[str, AppProcess]) -> None:
    name, command = keys.read("name", values.text), keys.read("command", _command)
    types = keys.read("process_types", _process_types)
    keys.note("memory", Conversion.LEFT_OUT, "a sidecar shares the memory of its process")
    _require(keys, "name", "command", "process_types")
    keys.finish()
    if name and command:
        for each in dict.fromkeys(types or ()):
            sidecars = processes.setdefault(each, AppProcess()).sidecars
            sidecars.add(name=re.sub(r"[^a-z0-9_-]", "-", name.lower()), command=command)


def _process_types(part: ComposePart) -> list[str]:
    if not 0 < len(entries := listed(part)) <= limits.APP_PROCESS_TYPES_MAX:
        raise ComposeError(f"must have 1 to {limits.APP_PROCESS_TYPES_MAX} entries", part.place)
    return [_process_type(each) for each in entries]


def _process_type(part: ComposePart) -> str:
    if not PROCESS_TYPE.fullmatch(name := values.text(part)):
        raise ComposeError(f"{shown(part)} is not a process type: use A–Z a–z 0–9 _ -", part.place)
    return name


def _command(part: ComposePart) -> str:
    command = values.text(part).strip()
    require_valid(rules.argument("", command), part)
    return "" if command in ("null", "default") else command


def _instances(part: ComposePart) -> int:
    count = values.count(part)
    require_valid(rules.between("", count, 0, limits.INSTANCES_MAX), part)
    return count


def _size_mb(part: ComposePart) -> int:
    if values.text(part).strip().isdigit():
        raise ComposeError(f"{shown(part)} has no unit: write a size like 512M or 1G", part.place)
    size_mb = values.size_mb(part)
    require_valid(rules.between("", size_mb, 1, limits.DISK_MB_MAX), part)
    return size_mb


def _memory_mb(part: ComposePart) -> int:
    size_mb = _size_mb(part)
    require_valid(rules.between("", size_mb, limits.MEMORY_MB_MIN, limits.MEMORY_MB_MAX), part)
    return size_mb


def _seconds_as_ms(part: ComposePart) -> int:
    seconds = values.count(part)
    require_valid(rules.between("", seconds, 0, limits.CHECK_TIMEOUT_MS_MAX // 1000), part)
    return seconds * 1000


def _check_type(part: ComposePart) -> AppProcess.HealthCheck.ValueType:
    if (kind := _CHECKS.get(values.text(part).lower())) is None:
        raise ComposeError(f"{shown(part)} is not port, http or process", part.place)
    return kind


def _check_path(part: ComposePart) -> str:
    path = "/" + values.text(part).removeprefix("/")
    require_valid(rules.url_path("", path), part)
    return path
