"""Lists what an operator has attached to an app, and what a commit would use beyond that. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import ip_network

from diegod.models.network.route_options import is_protected
from diegod.models.network.routes import claims, http_claim
from diegod.specs.apps.copy_access import is_named
from diegod.specs.apps.declared_settings import all_mounts
from diegod.specs.apps.route_protection import covers, serving_route
from diegod.specs.databases.credentials import binding_of
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes, TaskDefinition

AUTOMATIC_HOSTNAME, PUBLIC_PORT = "automatic host name", "public port"
_READ_ONLY = "read-only "


def used_names(user: AppConfig | LrpDefinition | TaskDefinition) -> set[str]:
    """Return a name for each secret, volume and route, as in `GitAttachments`."""
    routes = Routes() if isinstance(user, TaskDefinition) else user.routes
    secrets, options = [*user.secrets], [*routes.http]
    if isinstance(user, AppConfig):
        secrets += user.build.secrets
        options += user.route_options
    names = {f"route {each}" for each in claims(routes)}
    names.update(f"passwords {x.basic_auth_secret}" for x in options if x.basic_auth_secret)
    for secret in secrets:
        key = "" if any(binding_of(secret.name)) else secret.key
        names.add(f"secret {secret.name}/{key}".rstrip("/"))
    for mount in all_mounts(user) if isinstance(user, AppConfig) else user.volume_mounts:
        if mount.volume or isinstance(user, AppConfig):
            name = f"volume {mount.volume}/{mount.subpath}".rstrip("/")
            names.add(_READ_ONLY + name if mount.read_only else name)
    return names


def protection_of(route: HttpRoute) -> HttpRoute:
    return HttpRoute(
        hostname=route.hostname.lower(),
        path=route.path,
        redirect_to=route.redirect_to,
        basic_auth_secret=route.basic_auth_secret,
        allow_from=route.allow_from,
    )


@dataclass(frozen=True)
class AppAttachments:
    names: frozenset[str]
    #: Of two routes with the same host name and path, the first applies.
    routes: Sequence[HttpRoute] = ()
    #: Whether an LRP of another app has the route with this claim.
    is_foreign: Callable[[str], bool] = lambda claim: False

    def missing(self, names: Iterable[str]) -> list[str]:
        return sorted(each for each in names if not self.includes(each))

    def includes(self, name: str) -> bool:
        """Whether the name is attached.

        A secret includes its keys, and a volume or a route includes the paths below it.
        """
        parts = name.rstrip("/").split("/")
        for count in range(len(parts), 0, -1):
            wider = "/".join(parts[:count])
            same = {wider, f"{wider}/", wider.removeprefix(_READ_ONLY)}
            if {*same, wider.replace("passwords ", "secret ", 1)} & self.names:
                return True
            if wider.startswith("route ") and self.is_foreign(wider.removeprefix("route ")):
                break
        return False

    def weakened(self, web: LrpDefinition) -> Iterator[str]:
        """Yield the routes that `web` would serve with less protection."""
        if not any(map(is_protected, self.routes)):
            return
        before, after = Routes(http=self.routes), Routes(http=map(protection_of, web.routes.http))
        for path in sorted({each.path for each in (*before.http, *after.http)}):
            old = _by_hostname(before, path)
            for hostname, new in _by_hostname(after, path).items():
                # A new host name needs the protection of any earlier one.
                models = [old[hostname]] if hostname in old else old.values()
                if models and not any(_is_as_strict(new, each) for each in models):
                    yield http_claim(hostname, path)
            # An automatic host name has the protection of all routes for a path.
            is_open = not any(is_protected(x) and covers(x, path) for x in after.http)
            if old and all(map(is_protected, old.values())) and is_open and is_named(web):
                yield http_claim(min(old), path)


def _by_hostname(routes: Routes, path: str) -> dict[str, HttpRoute]:
    found = (serving_route(routes, name, path) for name in {x.hostname for x in routes.http})
    return {each.hostname: each for each in found if each and not each.redirect_to}


def _is_as_strict(new: HttpRoute, old: HttpRoute) -> bool:
    if old.basic_auth_secret not in ("", new.basic_auth_secret):
        return False
    allowed = [ip_network(each, strict=False) for each in old.allow_from]
    networks = (ip_network(each, strict=False) for each in new.allow_from or ("0.0.0.0/0", "::/0"))
    return not allowed or all(any(x[0] in y and x[-1] in y for y in allowed) for x in networks)


def attach_hint(name: str, *, is_copy: bool = False) -> str:
    """Describe a missing attachment, with the flag of `app connect` that adds it."""
    kind, _, value = name.removeprefix(_READ_ONLY).rstrip("/").partition(" ")
    if kind == "secret" and (database := binding_of(value)[0]):
        return f"database {database} (--db {database})"
    if kind == "secret" and is_copy:  # the manifest names the secret of the original
        own = "OWN/KEY=VARIABLE" if "/" in value else "OWN=/PATH"
        return f"secret {value} (replace it with this copy's own secret: --secret {own})"
    flag = {
        "secret": f"--secret {value}={'VARIABLE' if '/' in value else '/PATH'}",
        "volume": f"-v {value.partition('/')[0]}:/PATH",
        "route": "" if " " in value else f"--route {value}",
    }.get(kind)
    return f"{kind} {value} ({flag or 'diegod push'})"
