"""Converts `devices`, `privileged`, `sysctls`, `security_opt` and `runtime`. Pure."""

import re

from diegod.models.definitions.backend_choice import backend_name
from diegod.models.validation.host_option_rules import (
    host_sysctl_problem,
    new_device,
    parse_device,
)
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, listed, named
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.v1.definition_pb2 import ContainerOptions, HostDevice

_CDI_NAME = re.compile(r"[^/=]+/[^/=]+=.+")  # such as nvidia.com/gpu=all
_FALSE = ("false", "f", "0")  # as Docker reads a boolean
_SHIM = re.compile(r"io\.containerd\.([^.]+)\.v[0-9]+")
_GPU_RUNTIMES = ("nvidia", "amd")
BACKEND_OF_RUNTIME = {"runsc": "gvisor"}
#: These AppArmor profiles and SELinux types restrict no more than the cell's default.
_UNRESTRICTED = ("docker-default", "spc_t", "container_t", "container_runtime_t", "unconfined_t")
_USE_PRIVILEGED = "if the service needs it, set `privileged: true`"


def privileged(service: ComposeService, part: ComposePart, path: str) -> None:
    if values.truth(part):
        service.definition.container.privileged = True


def devices(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            source = each.get("source") if isinstance(each, ComposeMap) else each
            if source is None:
                raise ComposeError("`source` is required", each.place)
            if _CDI_NAME.fullmatch(values.text(source)):
                why = "CDI devices are not supported: list the device files, such as /dev/dri"
                service.left_out(each, here, why, breaking=True)
            else:
                service.definition.container.devices.append(_device(each, values.text(source)))


def _device(part: ComposePart, source: str) -> HostDevice:
    if isinstance(part, ComposeMap):
        given = (part.get(key) for key in ("target", "permissions"))
        target, permissions = (values.text(each) if each else "" for each in given)
        return new_device(source, target, permissions)
    try:
        return parse_device(source)
    except ValueError as error:
        raise ComposeError(str(error), part.place) from None


def sysctls(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `sysctls`.

    Docker fails to start a container with a host-wide parameter. Earlier releases ignored
    `sysctls`, so such a file is still deployed, with a report.
    """
    mode = service.fields.get("network_mode")
    is_host = mode is not None and values.text(mode) == "host"
    network = (
        ContainerOptions(network_mode=ContainerOptions.HOST) if is_host else ContainerOptions()
    )
    for name, value in named(part):
        if why := host_sysctl_problem(name.strip(), network):
            service.left_out(value, path, f"{name[:80]} {why}", breaking=True)
        else:
            service.definition.container.sysctls[name.strip()] = values.text(value).strip()


def security_opt(service: ComposeService, part: ComposePart, path: str) -> None:
    given = service.fields.get("privileged")
    is_privileged = given is not None and values.truth(given)
    for number, each in enumerate(listed(part)):
        name, _, value = re.sub("[:=]", "=", values.text(each), count=1).partition("=")
        if name == "no-new-privileges" and value.strip().lower() not in _FALSE:
            service.definition.container.allow_new_privileges = False
        if difference := _difference(name, value.strip(), is_privileged=is_privileged):
            why, breaking = difference
            service.left_out(each, f"{path}[{number}]", why, breaking=breaking)


def _difference(name: str, value: str, *, is_privileged: bool) -> tuple[str, bool] | None:
    """Return how a container differs from one with this option, and whether that is breaking."""
    match name, value:
        case ("label", "disable") | ("disable", ""):
            return None
        case "no-new-privileges", _:
            is_ignored = is_privileged and value.lower() not in _FALSE
            return ("a privileged container can gain privileges", True) if is_ignored else None
        case _, "unconfined" if is_privileged:
            return None
        case "apparmor", "unconfined":
            return f"the cell's AppArmor profile applies: {_USE_PRIVILEGED}", False
        case "seccomp", "unconfined":
            return f"the cell's seccomp profile applies: {_USE_PRIVILEGED}", False
        case "seccomp", _:
            return "the cell's seccomp profile applies: change it in the backend's settings", True
        case "systempaths", _:
            return f"parts of /proc and /sys are hidden: {_USE_PRIVILEGED}", True
        case "apparmor" | "label", _:
            why = "containers get no AppArmor profile or SELinux label of their own"
            return why, not value.endswith(_UNRESTRICTED)
    return f'the option "{name[:60]}" is not supported', False


def runtime(service: ComposeService, part: ComposePart, path: str) -> None:
    """Choose the backend. Docker's usual runtimes choose none, so the service runs on any."""
    given = values.text(part).lower()
    name = match[1] if (match := _SHIM.fullmatch(given)) else given
    if name in _GPU_RUNTIMES:
        service.left_out(part, path, "pass a GPU with `devices` instead", breaking=True)
    elif name not in ("", "runc", "crun"):
        backend = BACKEND_OF_RUNTIME.get(name, name)
        if problem := next(backend_name(path, backend), None):
            raise ComposeError(problem.message, part.place)
        service.definition.container.backend = backend


def device_cgroup_rules(service: ComposeService, part: ComposePart, path: str) -> None:
    if listed(part):
        why = "list the devices under `devices`, or set `privileged: true`"
        service.left_out(part, path, why, breaking=True)


HOST_OPTION_FIELDS: dict[str, ServiceFieldReader] = {
    "privileged": privileged,
    "devices": devices,
    "runtime": runtime,
    "sysctls": sysctls,
    "security_opt": security_opt,
    "device_cgroup_rules": device_cgroup_rules,
}
