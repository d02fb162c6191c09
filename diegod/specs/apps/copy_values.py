"""Retains an operator's values on a copy, which is pushed with another app's manifest. Pure.

A value is the operator's if it differs from that of the last manifest. The names of such variables
are also recorded, because the manifest can have the same value for some time.
"""

from collections.abc import Iterator, Sequence
from copy import deepcopy
from itertools import product

from diegod.models.definitions.repeated_fields import put_by_key
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.network.route_option_text import OPTION_NAMES
from diegod.models.network.route_options import option_fields, same_route
from diegod.models.network.routes import route_name
from diegod.models.network.workload_names import name_of
from diegod.models.validation.mount_rules import clean_path
from diegod.specs.apps.config import (
    merge_environment,
    process_of,
    referring,
    secret_target,
    variable_values,
)
from diegod.specs.apps.declared_settings import KEYS, mount_path
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig
from diegod.v1.definition_pb2 import HttpRoute, Routes
from diegod.v1.record_pb2 import DesiredLrp


def retain_own_values(
    config: AppConfig,
    previous: AppConfig,
    flags: AppConfig,
    unset: Sequence[str],
    lrps: Sequence[DesiredLrp],
) -> list[str]:
    """Undo the manifest's changes to the operator's values in `config`, and return notes."""
    last = deepcopy(previous.manifest)
    last.environment_variables.update(previous.manifest_variables)
    config.is_copy = True
    names = [
        *_variables(config, previous, last, flags, unset),
        *_variables(config.build, previous.build, last.build, flags.build, unset),
        *_volumes(config, previous, flags, unset),
        *(name for each in lrps for name in _sizes(config, previous, flags, each)),
        *(name for each in lrps for name in _route_options(config, previous, each)),
    ]
    return [f"{x} was set on this copy, so the manifest's change is not applied" for x in names]


def record_own_variables(
    config: AppConfig | BuildConfig, given: AppConfig | BuildConfig
) -> set[str]:
    """Record the variables that an operator sets, and return those that were not recorded yet."""
    added = variable_values(given).keys() - config.own_variables - _automatic(given)
    config.own_variables[:] = sorted(
        variable_values(config).keys() & {*config.own_variables, *added}
    )
    return added


def _automatic(config: AppConfig | BuildConfig) -> set[str]:
    """Return the variables that references and app.json have set."""
    return (
        {*referring(config), *config.default_variables} if isinstance(config, AppConfig) else set()
    )


def _variables(
    config: AppConfig | BuildConfig,
    previous: AppConfig | BuildConfig,
    last: AppConfig | BuildConfig,
    flags: AppConfig | BuildConfig,
    unset: Sequence[str],
) -> list[str]:
    new, old, declared = map(variable_values, (config, previous, last))
    own = {x for x in old if x in previous.own_variables or old[x] != declared.get(x)} - {*unset}
    own -= _automatic(previous)
    lost = sorted(x for x in own - variable_values(flags).keys() if new.get(x) != old[x])
    variables = {k: v for k, v in previous.environment_variables.items() if k in lost}
    secrets = [each for each in previous.secrets if secret_target(each) in lost]
    merge_environment(config, AppConfig(environment_variables=variables, secrets=secrets))
    config.own_variables.extend(own)
    record_own_variables(config, flags)
    return lost


def _volumes(
    config: AppConfig, previous: AppConfig, flags: AppConfig, unset: Sequence[str]
) -> Iterator[str]:
    given = {*map(mount_path, flags.volumes), *map(clean_path, unset)}
    for mount in previous.volumes:
        is_own = mount not in previous.manifest.volumes and mount_path(mount) not in given
        if is_own and mount not in config.volumes:
            put_by_key(config.volumes, [mount], mount_path)
            yield f"the volume at {mount.path}"


def _sizes(
    config: AppConfig, previous: AppConfig, flags: AppConfig, lrp: DesiredLrp
) -> Iterator[str]:
    """A size that is the same as in the previous release leaves the LRP's size unchanged."""
    for new in (each for each in config.processes if lrp_name(lrp.app, each.type) == name_of(lrp)):
        old, last, given = (
            process_of(each, new.type) or AppProcess()
            for each in (previous, previous.manifest, flags)
        )
        count = last.instances if last.HasField("instances") else 1
        is_scaled = lrp.instances != count and not lrp.HasField("autoscale")
        for field in ("instances", "memory_mb", "disk_mb"):
            value = getattr(old, field)
            is_own = is_scaled if field == "instances" else value != getattr(last, field)
            if is_own and getattr(new, field) != value and not given.HasField(field):
                new.ClearField(field)
                if old.HasField(field):
                    setattr(new, field, value)
                yield f"`{field.removesuffix('_mb')}` of {new.type}"


def _route_options(config: AppConfig, previous: AppConfig, lrp: DesiredLrp) -> Iterator[str]:
    """The options of one route have precedence over those that the manifest has for all routes."""
    now, last = (_declared(HttpRoute(), each.manifest) for each in (config, previous))
    names = {*option_fields(now), *option_fields(last)} - {"https_redirect"}  # a push sets that one
    changed = sorted(each for each in names if getattr(now, each) != getattr(last, each))
    for route, name in product(lrp.routes.http if name_of(lrp) == lrp.app else (), changed):
        entry, value = _declared(route, config), getattr(route, name)
        entry.ClearField(name)  # type: ignore[arg-type]
        if name in option_fields(route) and value not in (getattr(now, name), getattr(last, name)):
            entry.MergeFrom(HttpRoute(hostname=route.hostname, path=route.path, **{name: value}))
            put_by_key(config.route_options, [deepcopy(entry)], KEYS["route_options"])
            yield f"{OPTION_NAMES[name]} of {route_name(route)}"


def _declared(route: HttpRoute, config: AppConfig) -> HttpRoute:
    return same_route(route, Routes(http=config.route_options)) or HttpRoute()
