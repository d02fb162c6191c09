"""Validates `devices`, `sysctls` and `privileged`.

Whether a domain may use these options on a cell depends on an admin's grants
(`settings.needed_grants`).
"""

import re
from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.definition_pb2 import ContainerOptions, HostDevice

ALL_PERMISSIONS = "rwm"

_SYSCTL_NAME = re.compile(r"[a-z]+(\.[A-Za-z0-9_-]{1,64}){1,8}")
_SYSCTL_VALUE = re.compile(r"[\t -~]{1,1024}")
#: The parameters of the IPC and UTS namespaces, which Docker accepts too.
_NAMESPACED = frozenset(
    f"kernel.{name}"
    for name in (
        *("msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced"),
        "domainname",
    )
)


def host_options(path: str, options: ContainerOptions) -> Iterator[Problem]:
    if options.privileged and options.user_namespace:
        yield Problem(f"{path}.privileged", "cannot be used with user_namespace: remove one")
    yield from _devices(f"{path}.devices", options)
    yield from _sysctls(f"{path}.sysctls", options)


def parse_device(text: str) -> HostDevice:
    """Parse Docker's HOST_PATH[:PATH][:PERMISSIONS]. Raises ValueError."""
    host_path, *rest = text.split(":")
    permissions = rest.pop() if rest and not rest[-1].startswith("/") else ALL_PERMISSIONS
    if len(rest) > 1 or not host_path.startswith("/") or not permissions:
        shown = rules.shortened(text)
        raise ValueError(f'"{shown}" is not /HOST_PATH[:/PATH][:rwm], such as /dev/dri')
    return new_device(host_path, rest[0] if rest else "", permissions)


def new_device(host_path: str, path: str, permissions: str) -> HostDevice:
    """Build a device without its default values, so that equivalent spellings compare equal."""
    return HostDevice(
        host_path=host_path,
        path="" if path == host_path else path,
        permissions="" if sorted(permissions) == sorted(ALL_PERMISSIONS) else permissions,
    )


def device_path(device: HostDevice) -> str:
    """Return the normalized path of a device in the container."""
    return clean_path(device.path or device.host_path)


def host_sysctl_problem(name: str, options: ContainerOptions) -> str:
    """Return why setting this parameter would change the host, or "" if it would not."""
    is_network = name.startswith("net.")
    if is_network and options.network_mode == ContainerOptions.HOST:
        return "would change the host's network: set it on the cell with sysctl"
    if is_network or name.startswith("fs.mqueue.") or name in _NAMESPACED:
        return ""
    return "is not namespaced, so it applies to the whole host: set it on the cell with sysctl"


def _devices(path: str, options: ContainerOptions) -> Iterator[Problem]:
    devices = options.devices
    if len(devices) > limits.DEVICES_MAX:
        yield Problem(path, f"{len(devices)} devices, at most {limits.DEVICES_MAX} are allowed")
        return
    for number, device in enumerate(devices):
        here, permissions = f"{path}[{number}]", device.permissions
        yield from rules.required(f"{here}.host_path", device.host_path)
        for name, value in (("host_path", device.host_path), ("path", device.path)):
            if value and clean_path(value) == "/":
                yield Problem(f"{here}.{name}", "cannot be the root directory: use a path in /dev")
            elif value:
                yield from rules.absolute_path(f"{here}.{name}", value)
        if len({*permissions} & {*ALL_PERMISSIONS}) != len(permissions):
            shown = rules.shortened(permissions)
            yield Problem(f"{here}.permissions", f'"{shown}" is not a combination of r, w and m')
    yield from rules.unique(path, [device_path(each) for each in devices], ".path")


def _sysctls(path: str, options: ContainerOptions) -> Iterator[Problem]:
    count = len(options.sysctls)
    if count > limits.SYSCTLS_MAX:
        yield Problem(path, f"{count} parameters, at most {limits.SYSCTLS_MAX} are allowed")
        return
    for name in sorted(options.sysctls):
        here = f"{path}.{rules.shortened(name)}"
        if not _SYSCTL_NAME.fullmatch(name):
            yield Problem(here, "is not the name of a kernel parameter, such as net.core.somaxconn")
        elif why := host_sysctl_problem(name, options):
            yield Problem(here, why)
        elif not _SYSCTL_VALUE.fullmatch(options.sysctls[name]):
            yield Problem(here, "needs a value of 1 to 1024 ASCII characters on one line")
