"""Prepares the host for containers with IPv6: forwarding and the port relay.

The functions in this module block.
"""

from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.models.network.container_ipv6 import ipv6_subnet_of
from diegod.oci import host
from diegod.oci.names import Names
from diegod.oci.network import bridge, uplinks
from diegod.oci.network.addresses import Subnet
from diegod.oci.network.forwarding import Forwarding, directory_of_namespace
from diegod.oci.network.ipv6_relay import Ipv6Relay
from diegod.oci.network.ipv6_rules import METADATA_6, Ipv6Rules, as_ipv6
from diegod.oci.settings import METADATA, OciSettings

_CONF = Path("/proc/sys/net/ipv6/conf")


class Ipv6Host:
    def __init__(self, names: Names, settings: OciSettings) -> None:
        self._owner = names.short
        self._settings = settings
        self._relay = Ipv6Relay(names.run_dir)
        self._forwarding = Forwarding(
            bridge.exists, directory_of_namespace("ipv6_forward"), _CONF / "all/forwarding"
        )
        self._closed_links: list[str] = []
        self.is_enabled = False

    def configure(self) -> None:
        """Decide whether IPv6 is enabled, and start or stop the IPv6 port relay accordingly.

        Raise BackendError if the kernel lacks IPv6 or the relay cannot start.
        """
        wanted = self._settings.ipv6
        self.is_enabled = uplinks.needs_ipv6(self._settings.address) if wanted is None else wanted
        if not self.is_enabled:
            self.remove()
        elif not _CONF.exists():
            table = self._settings.table
            raise BackendError(f"this kernel has no IPv6: set ipv6 = false under {table}")
        else:
            self._relay.ensure_running()

    def enable_forwarding(self) -> None:
        if not self._forwarding.is_on():
            _retain_router_advertisements()
        was_forwarding_off = self._forwarding.need(self._owner)
        links = {*host.links(), *uplinks.ipv6_links(self._settings.address)}
        self._closed_links = sorted(links) if was_forwarding_off else []

    def restore(self) -> str:
        """Re-enable IPv6 forwarding or restart the relay. Raise BackendError on failure.

        Return a message that describes the repair, or "". After a repair the caller must apply the
        firewall rules again, because the relay's port may have changed.
        """
        if not self._forwarding.is_on():
            self.enable_forwarding()
            return "IPv6 forwarding, which containers need, was disabled; enabled it again"
        if self._relay.ensure_running():
            return "the HAProxy that serves host ports over IPv6 exited; started it again"
        return ""

    def rules(self, subnet: Subnet) -> Ipv6Rules | None:
        if not self.is_enabled:
            return None
        return Ipv6Rules(
            subnet=ipv6_subnet_of(str(subnet.network)),
            relay_port=self._relay.port,
            deny=as_ipv6(self._settings.deny),
            unless_named=as_ipv6([*METADATA_6, METADATA]),
            closed_links=self._closed_links,
        )

    def remove(self) -> None:
        self._relay.stop()
        if self._forwarding.is_needed_by(self._owner):
            self._forwarding.leave(self._owner)


def _retain_router_advertisements() -> None:
    """Set accept_ra to 2. With 1, enabling forwarding would remove the learned default route."""
    for interface in _CONF.iterdir():
        with suppress(FileNotFoundError):  # the interface was just removed
            values = [(interface / name).read_text() for name in ("accept_ra", "forwarding")]
            if values == ["1\n", "0\n"] and interface.name not in ("all", "default"):
                (interface / "accept_ra").write_text("2")
