"""Rejects a request that an application could read as a path that another route protects.

Routes match the path as it was sent. Applications may decode it, ignore case, merge slashes, read a
backslash as a slash, remove `;parameters`, and resolve `.` and `..`. These rules never change a
request. Their regular expressions repeat no group, because PCRE reports no match when a long path
exhausts its stack.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import takewhile
from urllib.parse import unquote_to_bytes

from diegod.contracts.routes import HttpRoute
from diegod.haproxy.quoting import word
from diegod.router.rules.parts import RouteRules
from diegod.router.rules.responses import rejection

_DECODED = "var(txn.decoded_path)"
_SLASH = r"[/\\]"
_END = r"([/\\;?#]|[[:space:]]*$)"
_PARENT = rf"{_SLASH}\.\.{_END}"
#: The application may drop segments: it has a dot segment or an inner parameter, or starts like a
#: URL with a host name.
_IRREGULAR = (rf"{_SLASH}\.\.?{_END}", rf"^[^;]*;[^/\\]*{_SLASH}", f"^{_SLASH}{_SLASH}")
#: If each of many protected routes had conditions for all others, HAProxy would need gigabytes.
_UNRELATED_PATHS_MAX = 16
_PLAIN_SEGMENT = re.compile(r"[a-z0-9._~-]+")


def protected_path_rules(route: HttpRoute, _name: str) -> RouteRules:
    paths = route.options.protected_paths
    if not paths:
        return RouteRules()
    related = [path for path in paths if _is_related(route.path, path)]
    conditions: dict[str, None] = {}
    if len(paths) - len(related) > _UNRELATED_PATHS_MAX:
        paths, conditions = tuple(related), {_matches(*_IRREGULAR): None}
    conditions |= dict.fromkeys(each for path in paths for each in _conditions(route.path, path))
    undecodable = (f"!{{ {_DECODED} -m found }}", "{ path -m sub %00 }")
    decode = RouteRules(("http-request set-var(txn.decoded_path) path,url_dec,lower",))
    return decode + rejection(route, "protected_path", *undecodable, *conditions)


def _is_related(own_path: str, protected_path: str) -> bool:
    """Whether one path may be within the other. If not, only an irregular request can reach it."""
    own, protected = _plain_start(own_path), _plain_start(protected_path)
    return own.startswith(protected) or protected.startswith(own)


@lru_cache(maxsize=4096)
def _plain_start(path: str) -> str:
    """Return the leading segments that every application reads alike, apart from their case."""
    segments = takewhile(_PLAIN_SEGMENT.fullmatch, filter(None, path.lower().split("/")))
    return "".join(f"{each}/" for each in segments)


def _conditions(own_path: str, protected_path: str) -> Iterator[str]:
    own, protected = _segments(own_path), _segments(protected_path)
    if own[: len(protected)] == protected:  # this route is an exception within the protected path
        yield _matches(_PARENT)
        return
    yield _matches("^" + "".join(f"{_SLASH}+{each}" for each in protected) + _END)
    yield f"{_matches(*_IRREGULAR)} {_matches(_SLASH + protected[-1] + _END)}"


def _segments(path: str) -> list[str]:
    """Return a regular expression for each segment. HAProxy lowers only ASCII letters."""
    decoded = unquote_to_bytes(path).lower().decode(errors="replace")
    escaped = (re.sub(r"[.^$*+?()[{|]", r"\\\g<0>", each) for each in re.split(_SLASH, decoded))
    return [re.sub("[\0\ufffd]", ".", each) for each in escaped if each]


def _matches(*patterns: str) -> str:
    return f"{{ {_DECODED} -m reg {' '.join(map(word, patterns))} }}"
