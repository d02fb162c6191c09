"""Finds the definitions that seem to call another domain in a way that this version closes. Pure.

It is a guess from their commands, variables and files. It cannot see secrets, images or volumes.

For 0.6 only: its cells resolve short names across domains, and leave inferred ports open.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from google.protobuf.message import Message

from diegod.cli.upgrade.findings import NOTE, UpgradeFinding
from diegod.models.definitions.features import Definition
from diegod.models.network.reachability import Scope, share_network
from diegod.models.network.services import ZONE
from diegod.models.network.workload_names import name_of
from diegod.specs.compose.project import EXPOSED_TAG
from diegod.v1.record_pb2 import DesiredLrp

_FIELDS_WITH_HOSTS = (
    *("environment_variables", "action", "setup", "sidecars", "run_before"),
    *("volume_mounted_files", "check_definition"),
)
#: A word, without the index of an instance, and the number that follows it.
_WORD = re.compile(r"(?:\d+\.)?(?P<host>[\w.-]+)(?=(?:[:\s](?P<port>\d{1,5})\b)?)")
#: The text that precedes a host: the start of a URL, a flag or a key.
_BEFORE_HOST = re.compile(r"""(://|@|-h\s|(host|hostname|server|addr|address)s?[=:\s"']{1,4})\Z""")
_BEFORE_HOST_MAX = 16


def cross_domain_calls(
    callers: Iterable[tuple[str, Definition]], lrps: Sequence[DesiredLrp]
) -> Iterator[UpgradeFinding]:
    """`callers` are definitions with their descriptions. `lrps` include their definitions."""
    by_guid = {each.process_guid.lower(): each for each in lrps if each.ports}
    by_full_name = {_full_name(each): each for each in lrps}
    by_name: dict[str, list[DesiredLrp]] = {}
    for each in lrps:
        for name in (name_of(each), *each.aliases):
            by_name.setdefault(name.lower(), []).append(each)
    for what, definition in callers:
        scope = Scope.of(definition.domain, definition.networks)
        found: dict[str, UpgradeFinding] = {}
        text = "\n".join(_texts_of(definition)).lower()
        for match in _WORD.finditer(text):
            host, short = match["host"], match["host"].removesuffix(f".{ZONE}")
            callee = by_full_name.get(host) or by_guid.get(short)
            if callee is None or any(_is_near(scope, e) for e in (callee, *by_name.get(short, ()))):
                continue
            has_port = any(str(each.container_port) == match["port"] for each in callee.ports)
            has_key = _BEFORE_HOST.search(text, match.start() - _BEFORE_HOST_MAX, match.start())
            if host not in by_full_name and (has_key or has_port or host != short):
                found[short] = _of_short_name(what, host, callee)
            elif host in by_full_name and _will_close_ports(callee):
                found[host] = _of_inferred_ports(what, host, callee)
        yield from found.values()


def _of_short_name(what: str, host: str, callee: DesiredLrp) -> UpgradeFinding:
    finding = (
        f"it seems to call {host} in domain {callee.domain}, but a short name resolves only in "
        "its own domain and in shared networks"
    )
    return UpgradeFinding(what, NOTE, finding, f"use {_full_name(callee)} before you upgrade")


def _of_inferred_ports(what: str, host: str, callee: DesiredLrp) -> UpgradeFinding:
    finding = f"it seems to call {host}, whose ports the next `compose up` closes to other domains"
    fix = f"list the port under `expose` of {name_of(callee)} in project {callee.domain}"
    return UpgradeFinding(what, NOTE, finding, fix)


def _full_name(lrp: DesiredLrp) -> str:
    return f"{name_of(lrp)}.{lrp.domain}.{ZONE}".lower()


def _is_near(scope: Scope, lrp: DesiredLrp) -> bool:
    return lrp.domain == scope.domain or share_network(scope, Scope.of(lrp.domain, lrp.networks))


def _will_close_ports(lrp: DesiredLrp) -> bool:
    return EXPOSED_TAG in lrp.definition.metric_tags and not any(e.inferred for e in lrp.ports)


def _texts_of(definition: Definition) -> Iterator[str]:
    for field, value in definition.ListFields():
        if field.name in _FIELDS_WITH_HOSTS:
            yield from _texts(value)


def _texts(value: object) -> Iterator[str]:
    """Yield the strings of a field. A variable becomes NAME=VALUE."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, Message):
        yield from (text for _, each in value.ListFields() for text in _texts(each))
    elif isinstance(value, Mapping):
        yield from (f"{name}={each}" for name, each in value.items())
    elif isinstance(value, Sequence):
        yield from (text for each in value for text in _texts(each))
