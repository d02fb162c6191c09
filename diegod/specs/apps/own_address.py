"""Sets the variables that refer to the app's own address. Pure."""

from collections.abc import Callable

from diegod.models.network.routes import route_name
from diegod.specs.apps.bindings import OWN_ADDRESS
from diegod.specs.apps.config import AppConfigError
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition


def refers_to_address(config: AppConfig) -> bool:
    return any(each.source == OWN_ADDRESS for each in config.references)


def resolve_address(
    config: AppConfig, web: LrpDefinition, automatic: str, url_of: Callable[[HttpRoute], str]
) -> None:
    """`automatic` is the app's automatic host name. Raises AppConfigError.

    An app that has lost its routes retains the last values.
    """
    listed = [*map(route_name, config.routes.http)]

    def rank(route: HttpRoute) -> tuple[bool, int, int]:
        place = listed.index(route_name(route)) if route_name(route) in listed else len(listed)
        return route.hostname == automatic and place == len(listed), len(route.path), place

    routes = [x for x in web.routes.http if not (x.redirect_to or x.hostname.startswith("*"))]
    routes.sort(key=rank)
    hosts = [each.hostname for each in routes] + [automatic] * web.automatic_hostname
    for each in (x for x in config.references if x.source == OWN_ADDRESS):
        if routes:
            config.environment_variables[each.variable] = {
                "url": url_of(routes[0]) + each.path,
                "host": hosts[0],
                "hosts": ",".join(dict.fromkeys(filter(None, hosts))),
            }.get(each.part, "")
        elif each.variable not in config.environment_variables:
            raise AppConfigError(
                f"{each.variable} refers to the app's {each.part}, but the app has no HTTP route. "
                f"Specify --route HOST, or -e {each.variable}=VALUE"
            )
