"""The operator's image settings, and the registries.conf for skopeo that they produce. Pure."""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.config import rules
from diegod.models.network.host_port import host_of


@dataclass
class ImageSettings:
    """`mirrors` and `insecure` can change while the cell runs, so each pull reads them again."""

    cache_gb: int = 20
    mirrors: Mapping[str, Sequence[str]] = field(default_factory=dict)  # of a registry, in order
    insecure: Collection[str] = ()  # registries without TLS, or with a certificate of nobody
    ca_dir: str = ""  # NAME.crt count for every registry, besides the host's own
    credential_helpers: Mapping[str, str] = field(default_factory=dict)  # Docker's credHelpers
    credential_store: str = ""  # Docker's credsStore


def registries_conf(settings: ImageSettings, asked: str = "") -> str:
    """registries.conf for skopeo; empty: nothing is said, so that the host's own counts.

    `asked`: the registry that is about to be asked. On this machine it needs no TLS, as in Docker.
    """
    own = {asked} if is_loopback(asked) else set()
    hosts = sorted({*settings.mirrors, *settings.insecure, *own})
    return "\n".join(line for host in hosts for line in _registry(host, settings))


def _registry(host: str, settings: ImageSettings) -> Iterator[str]:
    yield "[[registry]]"
    yield f"prefix = {_quote(host)}"
    yield from _location(host, settings)
    for mirror in settings.mirrors.get(host, ()):
        yield "[[registry.mirror]]"
        yield from _location(mirror, settings)


def _location(place: str, settings: ImageSettings) -> Iterator[str]:
    yield f"location = {_quote(place)}"
    host = place.partition("/")[0]
    is_insecure = host in settings.insecure or is_loopback(host)
    yield f"insecure = {'true' if is_insecure else 'false'}"


def is_loopback(host: str) -> bool:
    """Whether HOST[:PORT] is a registry on this machine."""
    return rules.is_loopback(host_of(host))


def _quote(text: str) -> str:
    """Quotes a string for TOML, which accepts JSON's quoting."""
    return json.dumps(text)
