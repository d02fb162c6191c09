"""Reads the `driver_opts` of top-level networks that restrict access. Pure."""

from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposePart, is_nothing, named
from diegod.specs.compose.networking.network_modes import networks_of
from diegod.specs.compose.service import ComposeService
from diegod.specs.port_syntax import parse_host_ip

_BRIDGE = "com.docker.network.bridge."
_HOST_BINDING = f"{_BRIDGE}host_binding_ipv4"
_FALSE, _TRUE = ("false", "f", "0"), ("true", "t", "1")  # as Docker reads a boolean
_OUTBOUND = "the services can connect to the outside: set `internal: true` instead"
#: Option -> the values with which it restricts access, and the difference.
_RESTRICTIONS = {
    f"{_BRIDGE}enable_icc": (_FALSE, "the services reach each other: give each its own network"),
    f"{_BRIDGE}enable_ip_masquerade": (_FALSE, _OUTBOUND),
    f"{_BRIDGE}inhibit_ipv4": (_TRUE, _OUTBOUND),
    "encrypted": (
        ("", *_TRUE),
        "traffic is encrypted only if the cluster uses WireGuard: check that, and remove this",
    ),
}


def default_host_ip(service: ComposeService) -> str:
    """Return the address for the ports that name none, or "" for all. Raises ComposeError."""
    for network in networks_of(service):
        options = network.get("driver_opts")
        if given := dict(named(options) if options else ()).get(_HOST_BINDING):
            return _host_ip(given)
    return ""


def report_driver_options(options: ComposePart, path: str, log: ConversionReport) -> None:
    """Raises ComposeError."""
    for name, value in named(options):
        here, (restricting, why) = f"{path}.{name}", _RESTRICTIONS.get(name, ((), ""))
        if name == _HOST_BINDING:
            _host_ip(value)
            log.add(value.place, here, Conversion.TAKEN)
        elif _text(value).lower() in restricting:
            log.add(value.place, here, Conversion.LEFT_OUT, why, breaking=True)
        else:
            log.add(value.place, here, Conversion.LEFT_OUT, "a network has no driver")


def _text(part: ComposePart) -> str:
    return "" if is_nothing(part) else values.text(part)


def _host_ip(part: ComposePart) -> str:
    if not _text(part):  # an unset variable must not publish the ports on all addresses
        raise ComposeError("has no value: set an address, or remove the option", part.place)
    try:
        return parse_host_ip(_text(part))
    except ValueError as error:
        raise ComposeError(str(error), part.place) from None
