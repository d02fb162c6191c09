"""The settings that belong to the app, and that a release inherits from the one before it. Pure."""

from collections.abc import Mapping

from diegod.models import limits
from diegod.models.lifecycle.apps import WEB, lrp_name
from diegod.models.network.route_options import is_protected, same_route
from diegod.models.network.routes import claims
from diegod.specs.apps.config import known_process, process_of
from diegod.specs.apps.declared_settings import KEYS
from diegod.specs.apps.route_protection import common_protection
from diegod.v1.app_pb2 import AppConfig, AppProcess, RemovedProcess
from diegod.v1.definition_pb2 import LrpDefinition, Routes

_OF_PROCESS = ("stop_timeout_ms", "update_order", "volumes", "autoscale")


def retain_settings(config: AppConfig, current: AppConfig) -> None:
    """Give `config` the settings of `current`: for a rollback, or if a client omits them."""
    for into, source in ((config, current), (config.manifest, current.manifest)):
        if into.backend != source.backend:
            into.backend = source.backend
        for name in (each for each in KEYS if getattr(into, each) != getattr(source, each)):
            del getattr(into, name)[:]
            getattr(into, name).extend(getattr(source, name))
    if config.manifest.databases != current.manifest.databases:  # so that none is created twice
        del config.manifest.databases[:]
        config.manifest.databases.extend(current.manifest.databases)
    for process in config.processes:
        if (now := known_process(current, process.type)) is not None:
            for name in _OF_PROCESS:
                process.ClearField(name)  # type: ignore[arg-type]
            values = {field.name: x for field, x in now.ListFields() if field.name in _OF_PROCESS}
            process.MergeFrom(AppProcess(**values))


def needs_app_settings(config: AppConfig, current: AppConfig) -> bool:
    """Whether a client that ignores the app's settings would omit a volume or a protection."""
    added = {x.type for x in config.processes} - {x.type for x in current.processes}
    returning = [x.definition for x in current.removed_processes if x.process.type in added]
    if any(x.volume_mounts or any(map(is_protected, x.routes.http)) for x in returning):
        return True
    if added and current.volumes:
        return True
    adds_route = {*claims(config.routes)} - {*claims(current.routes)}
    is_declared = any(map(is_protected, current.route_options))
    is_known = any(same_route(each, config.routes) for each in current.removed_routes)
    return bool(adds_route and (is_declared or is_known))


def record_removals(
    app: str, config: AppConfig, current: AppConfig, lrps: Mapping[str, LrpDefinition]
) -> None:
    """Set `removed_processes` and `removed_routes`. `lrps`: the app's definitions, by name."""
    del config.removed_processes[:], config.removed_routes[:]
    config.removed_processes.extend(_removed_processes(app, config, current, lrps))
    served = lrps.get(app, LrpDefinition()).routes
    for route in filter(is_protected, served.http):
        if same_route(route, current.routes) and not same_route(route, config.routes):
            entry = config.removed_routes.add(hostname=route.hostname, path=route.path)
            entry.MergeFrom(common_protection(Routes(http=[route])))
    config.removed_routes.extend(x for x in current.removed_routes if not same_route(x, served))
    del config.removed_routes[limits.ROUTES_MAX :]


def record_adopted_routes(config: AppConfig, current: AppConfig, served: Routes) -> None:
    """Record the routes that an operator has added, and that the manifest or a flag lists too."""
    of_operators = {*claims(served)} - ({*claims(current.routes)} - {*current.adopted_routes})
    config.adopted_routes[:] = [each for each in claims(config.routes) if each in of_operators]


def _removed_processes(
    app: str, config: AppConfig, current: AppConfig, lrps: Mapping[str, LrpDefinition]
) -> list[RemovedProcess]:
    earlier = {each.process.type: each for each in current.removed_processes}
    entries = {}
    for process in current.processes:
        if (lrp := lrps.get(lrp_name(app, process.type))) is not None:
            entry = entries[process.type] = RemovedProcess(
                process=process,
                definition=lrp,
                volumes=current.volumes,
                route_options=current.route_options,
            )
            for name in ("rootfs", "environment_variables", "secrets", "sidecars"):
                entry.definition.ClearField(name)
            if current.no_route and not lrp.routes.http and process.type in earlier:
                del entry.route_options[:]
                entry.route_options.extend(earlier[process.type].route_options)
                entry.definition.routes.http.extend(earlier[process.type].definition.routes.http)
    entries |= {name: entry for name, entry in earlier.items() if name not in entries}
    return [
        entries[name]
        for name in sorted(entries, key=lambda name: name != WEB)
        if process_of(config, name) is None or (name == WEB and config.no_route)
    ][: limits.APP_PROCESS_TYPES_MAX]
