"""Runs a cell's DNS servers: one for each scope that has containers here, and a shared one.

A scope's server has the names of that scope, and forwards all other queries to the shared server.
The shared server has the public names, and forwards the rest to the upstream servers. Each listens
on its own loopback address, to which the cell redirects the containers' queries.

A scope has its own server even while it has no names. Clients such as nginx keep one UDP socket,
and conntrack would keep sending their queries to the shared server after the scope got names.

A server with many names keeps most of them in a second process. See `dns_overlay`.

The servers outlive the agent and keep their last names until the next `update`.
"""

import asyncio
import errno
import hashlib
import socket
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from pathlib import Path

from diegod.cellruntime.services import dnsmasq
from diegod.cellruntime.services.dns_names import ClusterNames, DnsNames
from diegod.cellruntime.services.dns_overlay import BaseNames, DnsOverlay
from diegod.cellruntime.services.dnsmasq import Dnsmasq
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.models.network.services import ZONE
from diegod.world import background

DNS_PORT = 9998
_SUBDIRECTORY = "dns"
_SHARED, _GATEWAYS, _SCOPE_PREFIX = "shared", "gateways", "scope-"
_BASE_SUFFIX = "-base"
_ADDRESS_ATTEMPTS_MAX = 32
#: From this many names, a server has a base. Reloading them takes about 30 ms.
BASE_FROM_NAMES = 3000
#: The base is reloaded when this share of the names has changed.
_OVERLAY_SHARE_MAX = 0.05


class DnsServers:
    """All methods raise `background.BackgroundError` or `OSError`, and can then be called again."""

    def __init__(
        self,
        directory: Path,
        owner_id: str,
        name_servers: Sequence[str] = (),
        gateways: Sequence[str] = (),
    ) -> None:
        """`name_servers`: the upstream servers; empty means the host's. `gateways`: further
        addresses that answer like the shared server, for backends outside the cluster network."""
        self._directory = directory / _SUBDIRECTORY
        self._owner_id = owner_id
        self._name_servers = name_servers
        self._gateways = gateways
        #: Final after `open`.
        self.shared_address = next(_candidate_addresses(owner_id, _SHARED))
        self._servers: dict[str, Dnsmasq] = {}  # by name
        self._owners: dict[str, str] = {}  # the server that has, or last had, each address
        self._served: set[str] = set()  # the servers that have loaded their current names
        self._bases: dict[str, BaseNames] = {}  # what each base has loaded
        self._is_exact = True
        self._lock = threading.Lock()  # a cancelled call's thread continues
        self._names = ClusterNames()
        self._addresses: Mapping[Scope, str] | None = None  # None: the servers need an update

    async def open(self) -> None:
        """Start the shared server, or adopt the running servers with their last names."""
        await self._run(self._open)

    async def update(
        self, services: ServiceDirectory, scopes: Collection[Scope]
    ) -> Mapping[Scope, str]:
        """Serve the current names to exactly these scopes. Returns each scope's address."""
        for scope in self._names.update(services):
            self._served.discard(_SHARED if scope is None else _server_name(scope))
            self._addresses = None
        wanted = frozenset(scopes)
        if self._addresses is None or self._addresses.keys() != wanted:
            self._addresses = None
            await self._run(partial(self._update, wanted))
            self._addresses = self.up_to_date(wanted)
        return self._addresses

    def up_to_date(self, scopes: Iterable[Scope]) -> Mapping[Scope, str]:
        """Return the address of each scope that has the names of the last `update`.

        If that update failed, these scopes were not affected.
        """
        if _SHARED not in self._served:
            return {}
        by_scope = {scope: _server_name(scope) for scope in scopes}
        return {s: self._servers[n].addresses[0] for s, n in by_scope.items() if n in self._served}

    async def keep_running(self) -> None:
        """Restart the servers that have exited. Call this every few seconds."""
        await self._run(self._keep_running)

    async def _run(self, function: Callable[[], None]) -> None:
        def run_locked() -> None:
            with self._lock:
                function()

        await asyncio.to_thread(run_locked)

    def _open(self) -> None:
        self._is_exact = dnsmasq.has_subdomain_patterns()
        self._directory.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        self._directory.mkdir(exist_ok=True)
        self._directory.chmod(0o755)
        self._servers = dict(_existing_servers(self._directory))
        self._owners = {ip: name for name, each in self._servers.items() for ip in each.addresses}
        shared = self._configure(_SHARED, dnsmasq.upstream_options(self._name_servers))
        self.shared_address = shared.addresses[0]
        shared.keep_running()
        self._serve_gateways()

    def _update(self, scopes: Collection[Scope]) -> None:
        """Update the outdated servers.

        The scopes come first, so that they hide a new public name before it exists.
        """
        wanted = {_server_name(scope): scope for scope in scopes}
        of_scopes = (name for name in self._servers if name.startswith(_SCOPE_PREFIX))
        unused = [name for name in of_scopes if name.removesuffix(_BASE_SUFFIX) not in wanted]
        outdated = [name for name in (*wanted, _SHARED) if name not in self._served]
        steps = [partial(self._serve, name, wanted.get(name)) for name in outdated]
        _run_all([*steps, *(partial(self._remove, name) for name in unused)])

    def _serve(self, name: str, scope: Scope | None) -> None:
        """dnsmasq 2.85 can claim a name only with its subdomains. There, a scope claims only its
        names in the zone, and the shared server claims none, so no domain hides another's names."""
        if scope is None:
            names, options = self._names.public(), dnsmasq.upstream_options(self._name_servers)
            server = self._servers[_SHARED]
        else:
            names, options = self._names.of_scope(scope), self._relay_options()
            server = self._configure(name, options)
        base = name + _BASE_SUFFIX
        if not self._is_exact:
            claimed = [each for each in names if scope is not None and each.endswith(f".{ZONE}")]
            server.serve(names, dnsmasq.subtree_claims(claimed))
        elif len(names) >= BASE_FROM_NAMES:
            self._serve_with_base(server, base, names, options)
        else:
            server.serve(names, dnsmasq.exact_claims(names))
            if base in self._servers:
                self._remove(base)
        self._served.add(name)

    def _serve_with_base(
        self, server: Dnsmasq, name: str, names: DnsNames, options: Sequence[str]
    ) -> None:
        base, loaded = self._configure(name, options), self._bases.get(name)
        overlay = loaded.overlay_for(names) if loaded else DnsOverlay()
        if loaded is None or len(overlay) > _OVERLAY_SHARE_MAX * len(names):
            self._bases.pop(name, None)
            base.serve(names, dnsmasq.exact_claims(names))
            loaded, overlay = self._bases.setdefault(name, BaseNames(names)), DnsOverlay()
        base.keep_running()
        claims = dnsmasq.overlay_claims(overlay, loaded.zones, base.addresses[0], DNS_PORT)
        # The comment makes the server reload with its base, which clears its cache.
        server.serve(overlay.names, f"# {base.loaded.hex()}\n{claims}")

    def _keep_running(self) -> None:
        for server in self._servers.values():
            server.close_outdated_connections()
            server.kill_if_frozen()
        _run_all([server.keep_running for server in self._servers.values()])

    def _serve_gateways(self) -> None:
        if self._gateways:
            server = Dnsmasq(self._directory, _GATEWAYS, DNS_PORT)
            server.configure(self._gateways, self._relay_options())
            self._servers[_GATEWAYS] = server
            server.keep_running()
        elif _GATEWAYS in self._servers:
            self._remove(_GATEWAYS)

    def _relay_options(self) -> list[str]:
        return dnsmasq.relay_options(self.shared_address, DNS_PORT)

    def _configure(self, name: str, options: Sequence[str]) -> Dnsmasq:
        """Return the server with this name. It keeps its address, unless another process has it."""
        server = self._servers.get(name) or Dnsmasq(self._directory, name, DNS_PORT)
        addresses = server.addresses
        if addresses and not server.is_running():
            server.stop()
            addresses = [each for each in addresses if _is_free(each)]
        server.configure(addresses or [self._allocate_address(name)], options)
        self._servers[name] = server
        return server

    def _allocate_address(self, name: str) -> str:
        for address in islice(_candidate_addresses(self._owner_id, name), _ADDRESS_ATTEMPTS_MAX):
            if self._owners.get(address, name) == name and _is_free(address):
                self._owners[address] = name
                return address
        raise background.BackgroundError(
            f"cannot start a DNS server, because another process listens on port {DNS_PORT} of all"
            f" addresses. Find it with `ss -tulpn sport = :{DNS_PORT}`, and change its port"
        )

    def _remove(self, name: str) -> None:
        self._served.discard(name)
        self._bases.pop(name, None)
        self._servers[name].remove()
        del self._servers[name]


def remove(directory: Path) -> None:
    """Stop all DNS servers that have their files in this directory. Blocking."""
    for _, server in _existing_servers(directory / _SUBDIRECTORY):
        server.remove()


def _existing_servers(directory: Path) -> list[tuple[str, Dnsmasq]]:
    names = sorted(config.stem for config in directory.glob("*.conf"))
    return [(name, Dnsmasq(directory, name, DNS_PORT)) for name in names]


def _run_all(steps: Iterable[Callable[[], None]]) -> None:
    """Run every step, so that one broken server does not affect others. Raises the first error."""
    errors: list[Exception] = []
    for step in steps:
        try:
            step()
        except (background.BackgroundError, OSError) as error:
            errors.append(error)
    if errors:
        raise errors[0]


def _server_name(scope: Scope) -> str:
    text = "\0".join((scope.domain, *scope.networks))
    return _SCOPE_PREFIX + hashlib.blake2b(text.encode(), digest_size=12).hexdigest()


def _candidate_addresses(owner_id: str, name: str) -> Iterator[str]:
    """Cells share the host's loopback, and other software uses 127.0.0.0/16."""
    digest = f"{owner_id}\0{name}".encode()
    while True:
        digest = hashlib.blake2b(digest).digest()
        yield f"127.{1 + digest[0] % 254}.{digest[1]}.{1 + digest[2] % 254}"


def _is_free(address: str) -> bool:
    """Uses the socket options of dnsmasq, so that connections in TIME_WAIT do not matter."""
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, kind) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((address, DNS_PORT))
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
                return False
    return True
