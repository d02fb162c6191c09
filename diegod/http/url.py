"""Parses an HTTP URL for one request. An invalid URL is rejected, never repaired."""

from dataclasses import dataclass
from urllib.parse import SplitResult, quote, urljoin, urlsplit

from diegod.models.network.host_port import join_host_port

_PORTS = {"http": 80, "https": 443}
#: Characters that stay unescaped in a path and a query.
_SAFE = "/?&=%:@!$'()*+,;~-._[]"


class BadUrlError(ValueError):
    """The URL is invalid, so a retry cannot succeed."""


@dataclass(frozen=True)
class HttpUrl:
    scheme: str
    host: str  # as certificates name it
    port: int
    target: str  # path and query, as they go into the request line
    text: str

    @classmethod
    def parse(cls, text: str) -> "HttpUrl":
        if any(c.isspace() or not c.isprintable() or c == "\\" for c in text):
            raise BadUrlError(f"{text!r} contains a character that is not allowed in a URL")
        parts, port = _split(text)
        if parts.scheme not in _PORTS:
            raise BadUrlError(f"{text} must start with http:// or https://")
        if parts.username is not None or parts.password is not None:
            raise BadUrlError("a URL must not contain a user name or password")
        if not parts.hostname:
            raise BadUrlError(f"{text} has no host name")
        query = f"?{parts.query}" if parts.query else ""
        return cls(
            parts.scheme,
            _ascii(parts.hostname),
            _PORTS[parts.scheme] if port is None else port,
            quote((parts.path or "/") + query, safe=_SAFE),
            text,
        )

    @property
    def is_https(self) -> bool:
        return self.scheme == "https"

    @property
    def host_header(self) -> str:
        return join_host_port(self.host, self.port).removesuffix(f":{_PORTS[self.scheme]}")

    def redirected(self, location: str) -> "HttpUrl":
        """Return the target of a redirect. Raises BadUrlError if it must not be followed."""
        other = HttpUrl.parse(urljoin(self.text, location))
        if self.is_https and not other.is_https:
            raise BadUrlError(f"a redirect from https to {other.text} is not allowed")
        return other


def _split(text: str) -> tuple[SplitResult, int | None]:
    try:
        parts = urlsplit(text)
        return parts, parts.port
    except ValueError as error:
        raise BadUrlError(f"{text} is not a URL: {error}") from None


def _ascii(host: str) -> str:
    if host.isascii():
        return host
    try:
        return host.encode("idna").decode()
    except UnicodeError:
        raise BadUrlError(f"{host} is not a valid host name") from None
