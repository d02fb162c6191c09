"""Lists the service fields that diegod ignores, each with a reason or an alternative. Pure."""

_SERVICES_RESOLVE = "DNS is configured per cell: see the backend setting `name_servers`"
_HOST = "a container always has its own namespaces"
_DEVICE = (
    "host devices are not supported: tag the cells that have the device, and use a backend plugin"
)
_BACKEND = "this is determined by the cell's backend and its settings"
_CPU = "use `cpus` to limit CPU usage"
_OOM = "a container that exceeds its memory limit is always killed"
_DISK = "disk I/O limits are not supported"

LEFT_OUT: dict[str, str] = {
    "annotations": "a spec has only `annotation`, which is a single string",
    "attach": "use `diegod lrp logs` to see the output",
    "blkio_config": _DISK,
    "cgroup": _HOST,
    "cgroup_parent": _HOST,
    "cpu_count": _CPU,
    "cpu_percent": _CPU,
    "cpu_period": _CPU,
    "cpu_quota": _CPU,
    "cpu_rt_period": _CPU,
    "cpu_rt_runtime": _CPU,
    "cpuset": _CPU,
    "credential_spec": _BACKEND,
    "develop": "`docker compose watch` is not supported: deploy again after a change",
    "device_cgroup_rules": _DEVICE,
    "devices": _DEVICE,
    "dns": _SERVICES_RESOLVE,
    "dns_opt": _SERVICES_RESOLVE,
    "dns_search": _SERVICES_RESOLVE,
    "external_links": "use NAME.PROJECT.internal to reach a service of another project",
    "gpus": _DEVICE,
    "ipc": _HOST,
    "isolation": _BACKEND,
    "logging": "cells store the logs: read them with `diegod lrp logs`",
    "mac_address": _BACKEND,
    "mem_swappiness": "use `swap_mb` in a spec to limit swap",
    "oom_kill_disable": _OOM,
    "pid": _HOST,
    "platform": "each cell pulls the image for its own platform",
    "post_start": "use `setup` in a spec, which runs before the main process",
    "pre_stop": (
        "stop hooks are not supported: the process receives `stop_signal`, then has a grace period"
    ),
    "provider": "diegod runs only containers",
    "pull_policy": (
        "the image is pinned when it is deployed: update it with `diegod lrp restart --pull`"
    ),
    "runtime": _BACKEND,
    "security_opt": _BACKEND,
    "storage_opt": "use `disk_mb` in a spec to limit disk usage",
    "sysctls": _BACKEND,
    "use_api_socket": "the Docker socket is not available to containers",
    "userns_mode": "use `user_namespace` in a spec to give the container its own user namespace",
    "uts": _HOST,
}
#: Read elsewhere: when files are put together, or services are told apart.
READ_ELSEWHERE = ("depends_on", "extends", "links", "profiles")
