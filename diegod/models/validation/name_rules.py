"""Validates `name`, `app`, `aliases`, `hostname`, `extra_hosts` and `networks`.

Cells write these values into /etc/hosts and into the files of their DNS server, so no value may
contain white space or any other character that has a meaning there.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.network.workload_names import HOST_GATEWAY, split_extra_host
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

_LABEL = r"[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62}"
_DNS_NAME = re.compile(rf"{_LABEL}(\.{_LABEL})*")
_APP_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_-]*")
_LIKE_ADDRESS = re.compile(r"[0-9.]+")
_ADDRESS = re.compile(r"[0-9a-fA-F:.]+")  # `ip_address` also accepts any text after a "%"

_Rule = Callable[[str, str], Iterator[Problem]]


def workload_names(definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    if definition.name:
        yield from rules.guid("name", definition.name)
    if definition.app:
        yield from app_name("app", definition.app)
    if isinstance(definition, LrpDefinition) and definition.aliases:
        yield from _each("aliases", definition.aliases, limits.ALIASES_MAX, alias)
    if isinstance(definition, LrpDefinition):
        yield from rules.between("dns_mode", definition.dns_mode, 0, LrpDefinition.ROUND_ROBIN)
    if definition.hostname:
        yield from hostname("hostname", definition.hostname)
    if definition.extra_hosts:
        yield from _each("extra_hosts", definition.extra_hosts, limits.EXTRA_HOSTS_MAX, extra_host)
    if definition.networks:
        yield from _each("networks", definition.networks, limits.NETWORKS_MAX, network)


def _each(path: str, values: Sequence[str], count_max: int, rule: _Rule) -> Iterator[Problem]:
    if len(values) > count_max:
        yield Problem(path, f"{len(values)} entries, at most {count_max} are allowed")
        return
    for number, value in enumerate(values):
        yield from rule(f"{path}[{number}]", value)
    yield from rules.unique(path, values)


def app_name(path: str, value: str) -> Iterator[Problem]:
    yield from rules.required(path, value)
    if value and not _APP_NAME.fullmatch(value):
        yield Problem(
            path,
            f'"{rules.shortened(value)}" is not a valid app name: use A–Z a–z 0–9 _ -, and start '
            "with a letter or a digit",
        )
    yield from rules.at_most_bytes(path, value, limits.APP_NAME_BYTES_MAX)


def alias(path: str, value: str) -> Iterator[Problem]:
    yield from _dns_name(path, value, limits.HOSTNAME_BYTES_MAX)
    if value.lower() == "localhost":
        yield Problem(path, "must not be localhost, which is each container's own address")


def hostname(path: str, value: str) -> Iterator[Problem]:
    yield from _dns_name(path, value, limits.CONTAINER_HOSTNAME_BYTES_MAX)


def extra_host(path: str, value: str) -> Iterator[Problem]:
    name, address = split_extra_host(value)
    if not name or not address:
        shown = rules.shortened(value)
        yield Problem(path, f'"{shown}" must have the form NAME:ADDRESS, such as db:192.0.2.7')
        return
    yield from _dns_name(path, name, limits.HOSTNAME_BYTES_MAX)
    if address != HOST_GATEWAY and not _is_address(address):
        yield Problem(path, f'"{rules.shortened(address)}" is not an IP address or {HOST_GATEWAY}')


def network(path: str, value: str) -> Iterator[Problem]:
    domain, slash, name = value.rpartition("/")
    if slash:
        yield from rules.required(path, domain)
        yield from rules.domain(path, domain)
    yield from rules.required(path, name)
    yield from rules.plugin_name(path, name)


def _dns_name(path: str, value: str, bytes_max: int) -> Iterator[Problem]:
    shown = rules.shortened(value)
    if not _DNS_NAME.fullmatch(value):
        yield Problem(
            path,
            f'"{shown}" is not a host name: use labels of at most 63 characters from '
            "A–Z a–z 0–9 _ -, separated by dots",
        )
    elif _LIKE_ADDRESS.fullmatch(value):
        yield Problem(path, f'"{shown}" would be read as an IP address: add a letter')
    yield from rules.at_most_bytes(path, value, bytes_max)


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return _ADDRESS.fullmatch(text) is not None
