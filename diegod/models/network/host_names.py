"""Validates host names, and converts user input to the form that HTTP requests contain."""

import re
from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules

_LABEL = r"[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
_HOSTNAME = re.compile(rf"(?:\*\.)?{_LABEL}(?:\.{_LABEL})*")
_SCHEME = re.compile(r"https?://", re.IGNORECASE | re.ASCII)
_WITH_PORT = re.compile(r"(.+):[0-9]+")
_NOT_ASCII = re.compile(r"[^\x00-\x7f]+")


def ascii_hostname(text: str) -> str:
    """Return the name that a browser sends: no scheme, no final dot, and in punycode.

    Text that is not a host name is returned unchanged, so that validation can quote it.
    """
    host = without_scheme(text).removesuffix("/")
    if not host.isascii():
        host = _punycode(host)
    host = host.lower().removesuffix(".")
    return host if _HOSTNAME.fullmatch(host) else text


def ascii_path(text: str) -> str:
    """Percent-encode the characters that are not ASCII, as a browser does."""
    return _NOT_ASCII.sub(lambda found: _percent_encoded(found[0]), text)


def _percent_encoded(text: str) -> str:
    return "".join(f"%{byte:02X}" for byte in text.encode(errors="replace"))


def without_scheme(text: str) -> str:
    scheme = _SCHEME.match(text)
    return text[scheme.end() :] if scheme else text


def split_route(text: str) -> tuple[str, str]:
    """Return the host name and the path of `HOST[/PATH]` or of a URL. A missing path is ""."""
    host, slash, path = without_scheme(text).partition("/")
    return ascii_hostname(host), ascii_path(slash + path)


def hostname_problems(path: str, value: str) -> Iterator[Problem]:
    if not value:
        yield from rules.required(path, value)
    elif not _HOSTNAME.fullmatch(value):
        yield Problem(path, f'"{rules.shortened(value)}" is not a host name{_fix(value)}')
    else:
        yield from rules.at_most_bytes(path, value, limits.HOSTNAME_BYTES_MAX)


def _fix(value: str) -> str:
    if (converted := ascii_hostname(value)) != value:
        return f": write {converted}"
    if (found := _WITH_PORT.fullmatch(value)) and _HOSTNAME.fullmatch(found[1]):
        return ": omit the port, because a route applies to all HTTP ports of the routers"
    return ", like web.example.com"


def _punycode(host: str) -> str:
    """Convert a host name to punycode with UTS #46, as browsers do.

    Browsers keep ß, and accept the symbols that IDNA 2008 rejects.
    """
    import idna  # its tables are slow to import, and few names need them

    if len(host) > limits.HOSTNAME_BYTES_MAX:
        return ""
    try:
        labels = idna.uts46_remap(host, std3_rules=False).split(".")
    except idna.IDNAError:
        return ""
    return ".".join(
        label if label.isascii() else f"xn--{label.encode('punycode').decode()}" for label in labels
    )
