"""Validates a change of this machine's address, and prepares its new settings."""

import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.config import rules
from diegod.config.editing import with_value
from diegod.config.schema import Settings
from diegod.config.toml_lines import read_toml
from diegod.models.network.host_port import join_host_port, split_host_port
from diegod.process.endpoints import known_endpoints
from diegod.process.statuses import WRONG_USAGE, StartError
from diegod.security.hosts import is_host, is_loopback
from diegod.security.identity import SERVER_ROLES, Role
from diegod.world.host_sockets import is_own_address
from diegod.world.own_address import replacement_of

_OVERRIDES = ("DIEGOD_NODE__ADVERTISE", "DIEGOD_NODE__BIND", "DIEGOD_CLUSTER__ENDPOINTS")


@dataclass(frozen=True)
class AddressChange:
    config: Path
    settings: Settings  # before the change
    host: str
    members: Sequence[str]  # the addresses that the operator has specified

    @property
    def old_host(self) -> str:
        return self.settings.node.advertise or self.settings.node.bind

    @property
    def roles(self) -> list[Role]:
        """Without `roles` in the settings, the certificates show what the machine runs."""
        tls = Path(self.settings.tls.dir)
        certified = [
            each for each in (*SERVER_ROLES, Role.ROUTER) if (tls / f"{each}.crt").exists()
        ]
        return [Role(each) for each in self.settings.roles] or certified

    def moved(self, address: str) -> str:
        """Return the new address if this is the old one of this machine's member."""
        host, port = split_host_port(address)
        is_own = Role.BBS in self.roles and (host, port) == (self.old_host, self.settings.bbs.port)
        return join_host_port(self.host, port) if is_own else address

    @property
    def endpoints(self) -> list[str]:
        settings = self.settings
        own = [join_host_port(self.host, settings.bbs.port)] if Role.BBS in self.roles else []
        known = known_endpoints(settings.cluster.endpoints, Path(settings.node.data_dir))
        return list(dict.fromkeys([*own, *self.members, *map(self.moved, known)]))

    def _bind(self) -> str:
        bind, is_ipv6 = self.settings.node.bind, ":" in self.host
        if rules.is_wildcard(bind):
            return "::" if is_ipv6 else bind
        if _is_local(self.host):
            return self.host
        if _is_local(bind) and not is_loopback(bind):
            return bind
        return "::" if is_ipv6 else "0.0.0.0"  # noqa: S104 - the address behind the NAT is unknown

    def settings_text(self) -> str:
        text = read_toml(self.config)[0]
        text = with_value(text, "node", "advertise", self.host)
        text = with_value(text, "node", "bind", self._bind())
        return with_value(text, "cluster", "endpoints", self.endpoints)

    def validate(self, environ: Mapping[str, str], *, is_nat: bool) -> None:
        """Raises StartError."""
        if problem := self._problem(environ, is_nat):
            raise StartError(problem, WRONG_USAGE)

    def _problem(self, environ: Mapping[str, str], is_nat: bool) -> str:
        host = self.host
        if not self.roles:
            return f"{self.config} has no roles: this machine is not part of a cluster"
        if variable := next((each for each in _OVERRIDES if each in environ), ""):
            return f"{variable} overrides {self.config}. Move that setting into the file"
        if not is_host(host) or rules.is_wildcard(host):
            return f"{host!a} is not a valid host. Use an IP address or a DNS name, without a port"
        if is_loopback(host) and not is_loopback(self.old_host):
            return f"{host} is a loopback address, which other machines cannot reach"
        if is_nat or _is_local(host):
            return ""
        actual = replacement_of(self.old_host)
        hint = f"Did you mean {actual}?" if actual else "Configure the network first."
        return f"this machine does not have the address {host}. {hint} Behind NAT, add --nat"


def _is_local(host: str) -> bool:
    try:
        return any(is_own_address(str(each[4][0])) for each in socket.getaddrinfo(host, None))
    except OSError:
        return False
