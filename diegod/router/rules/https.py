"""Redirects HTTP to HTTPS, and sends Strict-Transport-Security (HSTS)."""

from collections.abc import Iterable
from dataclasses import dataclass

from diegod.contracts.routes import HttpOptions
from diegod.router.rules.parts import RouteRules
from diegod.router.rules.redirects import redirect_lines

_NAMES_FILE = "certified-names.list"
_HTTPS_PORT = 443
_IS_HTTP, _IS_HTTPS = "{ var(txn.scheme) -m str http }", "{ var(txn.scheme) -m str https }"
_HSTS = "Strict-Transport-Security"


@dataclass(frozen=True)
class HttpsDefaults:
    """A router's settings for the routes that do not set these options."""

    redirect: bool = False
    hsts_s: int = 0


@dataclass(frozen=True)
class RouterHttps:
    defaults: HttpsDefaults
    http_port: int
    https_port: int  # 0: the router has no certificate
    behind_proxy: bool  # a trusted proxy may terminate TLS for any host name


def https_rules(options: HttpOptions, router: RouterHttps) -> RouteRules:
    """Return the redirect and HSTS rules.

    They do not depend on the host name, so routes without options can share a backend.
    """
    return RouteRules((*_redirect(options, router), *_hsts(options, router.defaults)))


def certified_names_file(names: Iterable[str]) -> dict[str, bytes]:
    """The file that the redirects of passwords and of the router's default read."""
    return {_NAMES_FILE: "".join(f"{name}\n" for name in sorted(set(names))).encode()}


def _redirect(options: HttpOptions, router: RouterHttps) -> Iterable[str]:
    is_default = options.https_redirect is None and router.defaults.redirect
    if options.https_redirect or (is_default and router.behind_proxy):
        conditions = [_IS_HTTP]
    elif is_default or options.basic_auth is not None:  # no option exempts a password
        # These redirects must not make a site unreachable before it has a certificate.
        names = ("var(txn.host)", """'var(txn.host),regsub("^[^.]+","*")'""")
        conditions = [f"{_IS_HTTP} {{ {name} -m str -f {_NAMES_FILE} }}" for name in names]
    else:
        return
    for condition in conditions:
        if router.https_port not in (0, _HTTPS_PORT):
            # A client that did not name the router's own port came through NAT or a load balancer.
            is_direct = f"{{ req.hdr(host) -m end :{router.http_port} }}"
            prefix = f"https://%[var(txn.host)]:{router.https_port}"
            yield from redirect_lines(prefix, f"{condition} {is_direct}")
        yield from redirect_lines("https://%[var(txn.host)]", condition)


def _hsts(options: HttpOptions, defaults: HttpsDefaults) -> Iterable[str]:
    condition = _IS_HTTPS
    if options.hsts_s is None:
        condition += f" !{{ res.fhdr({_HSTS}) -m found }}"
    if seconds := defaults.hsts_s if options.hsts_s is None else options.hsts_s:
        yield f"http-after-response set-header {_HSTS} max-age={seconds} if {condition}"
