"""The settings that belong to the app, and that a release inherits from the one before it. Pure."""

from collections.abc import Mapping

from diegod.models import limits
from diegod.models.lifecycle.apps import WEB, lrp_name
from diegod.specs.apps.config import known_process, process_of
from diegod.specs.apps.declared_settings import KEYS
from diegod.v1.app_pb2 import AppConfig, AppProcess, RemovedProcess
from diegod.v1.definition_pb2 import LrpDefinition

_OF_PROCESS = ("stop_timeout_ms", "update_order", "volumes", "autoscale")


def has_app_settings(config: AppConfig) -> bool:
    """Whether the configuration has a setting that needs cluster format 6."""
    fields = (field.name for each in (config, *config.processes) for field, _ in each.ListFields())
    return any(name in (*KEYS, *_OF_PROCESS) for name in fields)


def retain_settings(config: AppConfig, current: AppConfig) -> None:
    """Give `config` the settings of `current`: for a rollback, or for an earlier client."""
    for into, source in ((config, current), (config.manifest, current.manifest)):
        for name in (each for each in KEYS if getattr(into, each) != getattr(source, each)):
            del getattr(into, name)[:]
            getattr(into, name).extend(getattr(source, name))
    for process in config.processes:
        if (now := known_process(current, process.type)) is not None:
            for name in _OF_PROCESS:
                process.ClearField(name)  # type: ignore[arg-type]
            values = {field.name: x for field, x in now.ListFields() if field.name in _OF_PROCESS}
            process.MergeFrom(AppProcess(**values))


def removed_processes(
    app: str, config: AppConfig, current: AppConfig, lrps: Mapping[str, LrpDefinition]
) -> list[RemovedProcess]:
    """Return the value of `config.removed_processes`. `lrps`: the app's definitions, by name."""
    earlier = {each.process.type: each for each in current.removed_processes}
    entries = {}
    for process in current.processes:
        if (lrp := lrps.get(lrp_name(app, process.type))) is not None:
            entry = entries[process.type] = RemovedProcess(process=process, definition=lrp)
            for name in ("rootfs", "environment_variables", "secrets", "sidecars"):
                entry.definition.ClearField(name)
            if not lrp.routes.http and process.type in earlier:
                entry.definition.routes.http.extend(earlier[process.type].definition.routes.http)
    entries |= {name: entry for name, entry in earlier.items() if name not in entries}
    return [
        entries[name]
        for name in sorted(entries, key=lambda name: name != WEB)
        if process_of(config, name) is None or (name == WEB and config.no_route)
    ][: limits.APP_PROCESS_TYPES_MAX]
