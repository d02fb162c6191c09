"""Reports the keys that diegod ignores. The value decides if that can break the app. Pure."""

import ipaddress
import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from diegod.models.hints.did_you_mean import unknown
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeList,
    ComposeMap,
    ComposePart,
    ComposeText,
    is_nothing,
)
from diegod.specs.compose.files.schema import Shape, keys_in
from diegod.specs.compose.service import ComposeService


@dataclass(frozen=True)
class Ignored:
    explanation: str  # why, and what to use instead
    #: Whether the app is likely to break, in general or for a value.
    breaks: bool | Callable[[ComposePart], bool] = False
    #: The values for which diegod behaves as Docker does, so that there is nothing to report.
    same: tuple[str, ...] = ()

    def report(self, part: ComposePart, path: str, log: ConversionReport) -> None:
        """Report the ignored key. Raises ComposeError."""
        if _is_empty(part) or (
            isinstance(part, ComposeText) and (part.text or "").lower() in self.same
        ):
            return
        breaking = self.breaks if isinstance(self.breaks, bool) else self.breaks(part)
        log.add(part.place, path, Conversion.LEFT_OUT, self.explanation, breaking=breaking)


def _is_empty(part: ComposePart) -> bool:
    if isinstance(part, ComposeText):
        return not part.text
    return not (part.items if isinstance(part, ComposeList) else part.members)


def _has_private_server(part: ComposePart) -> bool:
    """Whether a DNS server is private, and so probably has names that the cell's servers lack.

    With only local addresses, Docker sends no query out of the container.
    """
    if all(each.startswith(("127.", "0.0.0.0", "::")) for each in values.texts(part)):  # noqa: S104
        return any(values.texts(part))
    for each in filter(None, values.texts(part)):
        try:
            address = ipaddress.ip_address(each)
        except ValueError:
            return True
        if any(address in ipaddress.ip_network(network) for network in _PRIVATE_NETWORKS):
            return True
    return False


def _is_not_linux(part: ComposePart) -> bool:
    return "wasi" in values.text(part) or values.text(part).startswith("windows")


_ADDRESS = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}|(?:[0-9a-f]{0,4}:){2,7}[0-9a-f]{1,4}")
_PRIVATE_NETWORKS = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7")
_OFF = ("false", "no", "off", "0")
_DNS = "DNS is configured per cell: see the backend setting `name_servers`"
_NAMESPACE = "a container always has its own {} namespace"
_CPU = Ignored("use `cpus` to limit CPU usage, or `cpu_shares` to set a weight", same=("0",))
_GPU = (
    "GPUs are not assigned by name or count: pass their devices, such as /dev/dri, with `devices`"
)
_ONLY_CONTAINERS = Ignored("diegod runs only containers: add a service that provides this", True)

LEFT_OUT: dict[str, Ignored] = {
    "annotations": Ignored("annotations are not passed to the runtime: use `labels`"),
    "attach": Ignored(
        "name the services whose logs you want in `diegod compose logs`", same=("true",)
    ),
    "blkio_config": Ignored("disk I/O limits are not supported"),
    "cgroup": Ignored(_NAMESPACE.format("cgroup"), True, same=("private",)),
    "cgroup_parent": Ignored("containers are in the cell's own cgroup"),
    "cpu_count": _CPU,
    "cpu_percent": _CPU,
    "cpu_rt_period": _CPU,
    "cpu_rt_runtime": Ignored("real-time scheduling is not supported", True, same=("0",)),
    "cpuset": _CPU,
    "credential_spec": Ignored("managed service accounts are not supported: use `secrets`", True),
    "develop": Ignored("there is no `compose watch`: deploy again after a change"),
    "dns": Ignored(_DNS, _has_private_server),
    "dns_opt": Ignored(_DNS),
    "dns_search": Ignored(
        "search domains are not applied: use full host names, or `extra_hosts`",
        lambda part: bool(set(values.texts(part)) - {"", "."}),
    ),
    "external_links": Ignored("share a network to reach another project's service", True),
    "gpus": Ignored(_GPU, True),
    "ipc": Ignored(
        f"{_NAMESPACE.format('IPC')}: for more shared memory, set `shm_size`",
        lambda part: values.text(part) != "none",
        same=("private", "shareable"),
    ),
    "isolation": Ignored(
        "the cell's backend isolates the container: choose one with `runtime`",
        True,
        same=("default", "process"),
    ),
    "mac_address": Ignored("the cell assigns the MAC address"),
    "mem_swappiness": Ignored("use `memswap_limit` to limit swap"),
    "models": _ONLY_CONTAINERS,
    "oom_kill_disable": Ignored("a container that exceeds its memory limit is killed", same=_OFF),
    "pid": Ignored(f"{_NAMESPACE.format('PID')}, so it cannot see other processes", True),
    "platform": Ignored(
        "each cell pulls the image for its own platform: select cells with `deploy.placement`",
        _is_not_linux,
    ),
    "post_start": Ignored("hooks do not run: move the command to the entrypoint or to a job", True),
    "pre_start": Ignored(
        "hooks do not run: add a service, and wait for it with service_completed_successfully", True
    ),
    "pre_stop": Ignored("hooks do not run: handle `stop_signal` in the process instead", True),
    "provider": _ONLY_CONTAINERS,
    "pull_refresh_after": Ignored("images are not pulled periodically: run `diegod compose pull`"),
    "storage_opt": Ignored("use `disk_mb` in a spec to limit disk usage"),
    "use_api_socket": Ignored("the Docker socket is not available to containers", True, _OFF),
    "userns_mode": Ignored(
        "use `user_namespace` in a spec to give the container a user namespace",
        lambda part: not values.text(part).startswith("keep-id"),  # it only maps file owners
        same=("host",),
    ),
    "uts": Ignored(f"{_NAMESPACE.format('UTS')}: set `hostname` to the name that it needs"),
}
#: Read when files are merged, or when the relations between services are converted.
READ_ELSEWHERE = ("depends_on", "extends", "links", "profiles")

_CACHE = Ignored("the builder uses only its local cache")
_ATTESTATION = Ignored("images get no attestations", same=_OFF)
_PRIVILEGED_BUILD = (
    "builds get no privileges: build the image yourself, and `diegod image import` it"
)

#: Keys below a service's key, or below a top-level resource, that no reader handles.
LEFT_OUT_BELOW: Mapping[str, Ignored] = {
    "build.cache_from": _CACHE,
    "build.cache_to": _CACHE,
    "build.no_cache_filter": Ignored("cached stages are reused: set `no_cache` instead"),
    "build.provenance": _ATTESTATION,
    "build.sbom": _ATTESTATION,
    "build.tags": Ignored("the image has one name, and its tag is derived from its content"),
    "build.platforms": Ignored("the image is built for `platform`, or else for most of the cells"),
    "build.isolation": Ignored("the builder chooses the isolation", same=("default",)),
    "build.privileged": Ignored(_PRIVILEGED_BUILD, True, _OFF),
    "build.entitlements": Ignored(
        _PRIVILEGED_BUILD, lambda part: values.texts(part) != ["network.host"]
    ),
    **dict.fromkeys(
        ("build.secrets.uid", "build.secrets.gid", "build.secrets.mode"),
        Ignored("set this in the Dockerfile, with `RUN --mount=type=secret`"),
    ),
    "volumes.bind.propagation": Ignored(
        "mounts are not propagated between the cell and the container",
        lambda part: "shared" in values.text(part),
        same=("private", "rprivate"),
    ),
    "volumes.bind.recursive": Ignored(
        "the cell's backend decides how submounts are included: mount each one explicitly",
        lambda part: values.text(part) in ("disabled", "readonly"),
    ),
    "volumes.bind.create_host_path": Ignored("a missing source is created", same=("true",)),
    "/networks.driver": Ignored(
        "containers are in the cluster's own network: to join the LAN, use `network_mode: host`",
        True,
        same=("bridge", "overlay", "default"),
    ),
    **dict.fromkeys(
        (
            "/secrets.driver",
            "/secrets.driver_opts",
            "/secrets.template_driver",
            "/configs.template_driver",
        ),
        Ignored("the content is used as it is, without a driver", True),
    ),
}


def report_nested_keys(
    part: ComposePart, shape: Shape, path: str, kind: str, log: ConversionReport
) -> None:
    """Report each key below `part` that no reader has reported and that has no effect.

    Compose rejects an unknown key. Earlier releases deployed such a file, so it is only breaking.
    """
    for here, general, value, known in keys_in(part, shape, path, kind):
        name = general.rpartition(".")[2]
        if "." not in general or log.told_of(here) or is_nothing(value):
            continue
        with log.refusing(value.place, here):
            if name not in known:
                why = f"this key is {unknown(name, known)}"
                log.add(value.place, here, Conversion.LEFT_OUT, why, breaking=True)
            elif general in LEFT_OUT_BELOW:
                LEFT_OUT_BELOW[general].report(value, here, log)


def report_static_addresses(services: Collection[ComposeService]) -> None:
    """Report static addresses, which are ignored.

    That breaks the project if a service has the address in its settings.
    """
    addresses = {
        given.text: (service, given, f"networks.{name}.{key}")
        for service in services
        if isinstance(networks := service.fields.get("networks"), ComposeMap)
        for name, settings in networks.members.items()
        for key in ("ipv4_address", "ipv6_address")
        if isinstance(settings, ComposeMap) and isinstance(given := settings.get(key), ComposeText)
    }
    for user in services if addresses else ():
        definition = user.definition
        texts = [*definition.environment_variables.values(), *definition.action.run.args]
        texts += [each.replace(":", " ", 1) for each in definition.extra_hosts]
        for word in dict.fromkeys(_ADDRESS.findall(" ".join(texts))):
            if word in addresses and addresses[word][0] is not user:
                owner, part, path = addresses[word]
                why = f"{user.name} uses this address, which is not assigned: use a name instead"
                owner.left_out(part, path, why, breaking=True)
