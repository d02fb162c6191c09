"""Translates Traefik's middlewares and load balancer settings to flags for route options. Pure.

Label names are in lower case, because Traefik ignores their case.
"""

import ipaddress
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

#: A flag of `lrp update`, and its value if it has one.
Flag = tuple[str, ...]
_Settings = Mapping[str, str]

HTTPS_REDIRECT: Flag = ("--https-redirect",)
_ACCESS_FLAGS = ("--basic-auth", "--allow-from")
#: A route without one of these middlewares admits no further client, and exposes no further path.
_HARMLESS = (
    *("buffering", "circuitbreaker", "contenttype", "errors", "grpcweb", "inflightreq"),
    *("redirectscheme", "retry", "stripprefix", "stripprefixregex"),
)
#: The same, for settings of `headers`.
_HARMLESS_HEADERS = (
    *("accesscontrol", "addvaryheader", "featurepolicy", "hostsproxyheaders"),
    *("sslforcehost", "sslhost", "sslproxyheaders", "ssltemporaryredirect"),
)
_MIDDLEWARES = "traefik.http.middlewares."
#: A middleware with one of these settings is translated without it.
_LOST_SETTINGS = (*(f"headers.{each}" for each in _HARMLESS_HEADERS), "buffering.maxresponse")
_MIDDLEWARES_MAX = 100
_CREDENTIAL = re.compile(r"auth|cookie|key|password|secret|token")
_FIXED_HEADERS = {
    "framedeny": "X-Frame-Options: DENY",
    "contenttypenosniff": "X-Content-Type-Options: nosniff",
    "browserxssfilter": "X-XSS-Protection: 1; mode=block",
}
_NAMED_HEADERS = {
    "customframeoptionsvalue": "X-Frame-Options",
    "contentsecuritypolicy": "Content-Security-Policy",
    "referrerpolicy": "Referrer-Policy",
    "permissionspolicy": "Permissions-Policy",
}
_HSTS_SUFFIXES = {"stsincludesubdomains": "; includeSubDomains", "stspreload": "; preload"}


class _NoEquivalentError(Exception):
    """A route cannot do what the middleware does."""


@dataclass
class TraefikOptions:
    flags: list[Flag] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)  # the middlewares without an equivalent
    closing: list[str] = field(default_factory=list)  # those that may protect the service


def protects(flags: Iterable[Flag]) -> bool:
    return any(flag[0] in _ACCESS_FLAGS for flag in flags)


def middleware_options(names: str, labels: _Settings, path: str) -> TraefikOptions:
    """Convert middlewares to route options.

    `names` is the value of a router's `middlewares`, and `path` is the route's path prefix.
    """
    found, waiting, seen = TraefikOptions(), _names(names), set()
    while waiting:
        if (name := waiting.pop(0)) in seen:
            continue
        seen.add(name)
        own = _below(labels, f"{_MIDDLEWARES}{name.lower()}.")
        if len(seen) <= _MIDDLEWARES_MAX and "chain.middlewares" in own:
            waiting[:0] = _names(own["chain.middlewares"])
            continue
        try:
            flags = _translated(name, own, path)
            _require_single_access_rule(flags, found.flags)
            found.flags += flags
        except _NoEquivalentError:
            found.lost.append(name)
            found.closing += [] if _is_harmless(own) else [name]
        else:
            found.lost += [name] if any(each.startswith(_LOST_SETTINGS) for each in own) else []
    return found


def _require_single_access_rule(new: Iterable[Flag], earlier: Iterable[Flag]) -> None:
    """A client must pass each allow-list and password in Traefik, but a route has one of each."""
    if {flag[0] for flag in new} & {flag[0] for flag in earlier} & {*_ACCESS_FLAGS}:
        raise _NoEquivalentError


def _is_harmless(labels: _Settings) -> bool:
    """A middleware without labels is defined elsewhere, so it can be of any kind."""
    pattern = labels.get("redirectregex.regex") or labels.get("replacepathregex.regex", "")
    is_discovery = "well-known" in pattern  # such as the redirects for CalDAV
    return is_discovery or (bool(labels) and all(x.partition(".")[0] in _HARMLESS for x in labels))


def service_flags(labels: _Settings, service: str) -> list[Flag]:
    """Convert a Traefik service to flags. Without a name, use the container's only one."""
    services = _below(labels, "traefik.http.services.")
    names = {name.partition(".")[0] for name in services}
    service = service or (names.pop() if len(names) == 1 else "")
    own = _below(services, f"{service}.loadbalancer.")
    flags: list[Flag] = []
    if _below(own, "sticky.cookie.") or _is_true(own.get("sticky.cookie") or own.get("sticky")):
        flags.append(("--sticky",))
    if own.get("server.scheme", "").lower() == "h2c":
        flags.append(("--protocol", "http2"))
    return flags


def _translated(name: str, labels: _Settings, path: str) -> list[Flag]:
    kinds = {label.partition(".")[0] for label in labels}
    if len(kinds) != 1:
        raise _NoEquivalentError
    [kind] = kinds
    settings = _below(labels, f"{kind}.")
    translators: dict[str, Callable[[], list[Flag]]] = {
        "redirectscheme": lambda: _redirect(settings),
        "stripprefix": lambda: _strip_prefix(settings, path),
        "compress": lambda: [] if labels.get(kind) == "false" else [("--compress",)],
        "headers": lambda: _headers(settings),
        "ipallowlist": lambda: _allow_list(settings),
        "ipwhitelist": lambda: _allow_list(settings),
        "ratelimit": lambda: _rate_limit(settings),
        "basicauth": lambda: [("--basic-auth", name)],
        "buffering": lambda: _body_size(settings),
    }
    if kind not in translators:
        raise _NoEquivalentError
    return translators[kind]()


def _redirect(settings: _Settings) -> list[Flag]:
    if settings.get("scheme", "").lower() != "https":
        raise _NoEquivalentError
    return [HTTPS_REDIRECT]


def _strip_prefix(settings: _Settings, path: str) -> list[Flag]:
    prefixes = [each.rstrip("/") for each in _list(settings.get("prefixes", ""))]
    if not path.rstrip("/") or path.rstrip("/") not in prefixes:
        raise _NoEquivalentError
    return [("--strip-prefix",)]


def _headers(settings: _Settings) -> list[Flag]:
    flags = _hsts(settings)
    for key, value in settings.items():
        kind, _, header = key.partition(".")
        if kind == "customrequestheaders" and not (value and _CREDENTIAL.search(header)):
            flags.append(("--request-header", f"{header.title()}: {value}".strip()))
        elif kind == "customresponseheaders":
            flags.append(("--response-header", f"{header.title()}: {value}".strip()))
        elif key in _NAMED_HEADERS:
            flags.append(("--response-header", f"{_NAMED_HEADERS[key]}: {value}".strip()))
        elif key in _FIXED_HEADERS:
            flags += [("--response-header", _FIXED_HEADERS[key])] if _is_true(value) else []
        elif key == "sslredirect":
            flags += [HTTPS_REDIRECT] if _is_true(value) else []
        elif not key.startswith(("sts", "forcestsheader", *_HARMLESS_HEADERS)):
            raise _NoEquivalentError  # also for a credential, which a report must not print
    return flags


def _hsts(settings: _Settings) -> list[Flag]:
    if not (seconds := _number(settings.get("stsseconds", "0"))):
        return []
    suffix = "".join(text for key, text in _HSTS_SUFFIXES.items() if _is_true(settings.get(key)))
    if not suffix:
        return [("--hsts", f"{seconds}s")]
    return [("--response-header", f"Strict-Transport-Security: max-age={seconds}{suffix}")]


def _allow_list(settings: _Settings) -> list[Flag]:
    """Convert an IP allow-list. With `ipStrategy`, it could admit all clients of a proxy."""
    _require_only(settings, ("sourcerange", "rejectstatuscode"))
    try:
        ranges = _list(settings.get("sourcerange", ""))
        networks = [ipaddress.ip_network(each, strict=False) for each in ranges]
    except ValueError:
        raise _NoEquivalentError from None
    if not networks:
        raise _NoEquivalentError
    return [("--allow-from", str(each)) for each in networks]


def _rate_limit(settings: _Settings) -> list[Flag]:
    _require_only(settings, ("average", "period", "burst"))
    average, period = _number(settings.get("average", "0")), settings.get("period", "1s")
    period = f"{period}s" if period.isdecimal() else period
    return [("--rate-limit", f"{average}/{period}")] if average else []


def _body_size(settings: _Settings) -> list[Flag]:
    size_mb = -(-_number(settings.get("maxrequestbodybytes", "0")) // 2**20)
    return [("--max-body", f"{size_mb}m")] if size_mb else []


def _require_only(settings: _Settings, known: Iterable[str]) -> None:
    if settings.keys() - known:
        raise _NoEquivalentError


def _below(labels: _Settings, prefix: str) -> dict[str, str]:
    return {name.removeprefix(prefix): labels[name] for name in labels if name.startswith(prefix)}


def _names(text: str) -> list[str]:
    return [name.removesuffix("@docker").removesuffix("@swarm") for name in _list(text)]


def _list(text: str) -> list[str]:
    return [*filter(None, map(str.strip, text.split(",")))]


def _number(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,15}", text.strip()):
        raise _NoEquivalentError
    return int(text)


def _is_true(text: str | None) -> bool:
    return (text or "").strip().lower() in ("true", "1")
