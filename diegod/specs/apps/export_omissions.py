"""Finds the settings of an app that its exported manifest lacks. Pure.

It converts the manifest as a first push does, and compares the definitions. So it also reports a
field that is added to LRPs later. It reports no values, because they may be secret.
"""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from functools import partial

from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.definitions.volume_locations import LOCAL
from diegod.models.network.routes import route_name
from diegod.models.validation.defaults import fill_defaults
from diegod.specs.apps.config import AppConfigError, commands_of, merge_config, process_of
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.export_inputs import RunningApp
from diegod.specs.apps.export_resources import remove_provided
from diegod.specs.apps.export_routes import is_redundant
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.memory import APP_MEMORY_MB, has_reduced_reservation, set_memory
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.web_routes import redirect_to_https
from diegod.specs.definition_diff import differences
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import LrpDefinition


def omissions(app: RunningApp, text: str, values: Mapping[str, str]) -> Iterator[str]:
    manifest = read_manifest(text, variables=values)
    if manifest.errors:
        yield from (f"a push will reject {error}" for error in manifest.errors)
        return
    try:
        pushed = _pushed(app, manifest.applications[0].config)
    except AppConfigError as error:
        yield f"a push will reject the manifest: {error}"
        return
    for name, definition in app.definitions.items():
        lrp = deepcopy(definition)
        if name == WEB:
            remove_where(lrp.routes.http, partial(is_redundant, app))
        mounts = [each for each in lrp.volume_mounts if not each.volume]
        missing = [f"the {each.WhichOneof('source')} mount at {each.path}" for each in mounts]
        changes = differences(_comparable(app, pushed[name]), _comparable(app, lrp))
        if missing := [*missing, *(each.path for each in changes)]:
            yield f"the manifest cannot express these settings of {name}: {', '.join(missing)}"
    if app.release.config.build.uses_databases:
        yield "the manifest cannot express --build-db: pass it to the first push"
    for name, volume in app.volumes.items():
        if volume.driver not in ("", LOCAL) or volume.cell_id:
            yield f"the manifest omits the driver and cell of volume {name}: create it first"


def _pushed(app: RunningApp, manifest: AppConfig) -> dict[str, LrpDefinition]:
    release, config = deepcopy(app.release), app.release.config
    release.config.CopyFrom(merge_config(detected=commands_of(config), manifest=manifest).config)
    for process in release.config.processes:
        if original := process_of(config, process.type):  # its commands read the profile scripts
            process.command = original.command
            del process.sidecars[:]
            process.sidecars.extend(original.sidecars)
    ports = [each.ports[0].container_port for each in app.definitions.values() if each.ports]
    return lrp_definitions(release, exposed_ports=ports[:1], ingress=app.ingress)


def _comparable(app: RunningApp, lrp: LrpDefinition) -> LrpDefinition:
    """Remove the differences that have no effect, or that the placeholders cause."""
    if has_reduced_reservation(lrp):
        set_memory(lrp, APP_MEMORY_MB)
    fill_defaults(lrp)
    lrp.process_guid, lrp.name, lrp.instances = "", "", 0
    remove_where(lrp.volume_mounts, lambda each: not each.volume)
    lrp.volume_mounts.sort(key=lambda each: each.path)
    remove_provided(lrp, app.release.config, app.release.app)
    lrp.secrets.sort(key=lambda each: each.environment_variable or each.path)
    lrp.routes.http.sort(key=route_name)
    redirect_to_https(lrp.routes, app.ingress)
    for route in lrp.routes.http:
        route.ClearField("request_headers")
    # A push sets the values of these, and the role `reader` cannot see them.
    lrp.environment_variables.pop("PORT", "")
    for check in (*lrp.check_definition.checks, *lrp.check_definition.readiness_checks):
        if check.HasField("http_check"):
            check.http_check.headers.pop("X-Forwarded-Proto", "")
    if not lrp.routes.ByteSize():
        lrp.ClearField("routes")
    return lrp
