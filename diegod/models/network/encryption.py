"""Names the modes and the alarms of the encryption between machines. Pure."""

from ipaddress import ip_address

#: The values of `network.mesh`.
AUTO, OFF, OFFERED, WIREGUARD = "auto", "off", "offered", "wireguard"

#: Traffic between public addresses is still plain text, and no admin has chosen that.
UNENCRYPTED = "unencrypted"
#: Traffic is plain text, which the mode `offered` allows.
NO_HANDSHAKE = "no_handshake"
#: No traffic is sent, because it would be plain text.
WIREGUARD_BLOCKED = "wireguard_blocked"


def is_public(ip: str) -> bool:
    """Whether this is an IP address that the internet routes."""
    try:
        return ip_address(ip).is_global
    except ValueError:
        return False
