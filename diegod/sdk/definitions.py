"""Builds the task definition of a command or a sandbox from Python values. Pure."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from math import ceil
from typing import TypedDict

from diegod.models import limits
from diegod.models.definitions.image_reference import from_flag, is_image
from diegod.models.hints.units import number_for
from diegod.models.network.public_ranges import public_ranges
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import ContainerOptions, EgressRule, TaskDefinition

#: Seconds, a timedelta, or a text such as "10m".
Duration = float | str | timedelta
#: The words of a command, or one line for `sh -c`.
Command = str | Sequence[str]


class ContainerSettings(TypedDict, total=False):
    """The keyword arguments that `run`, `submit`, `map` and `sandbox` share."""

    env: Mapping[str, str]
    secrets: Mapping[str, str]  # variable -> "NAME/KEY"
    volumes: Mapping[str, str]  # path -> the name of an existing volume
    memory: int | str  # in MB, or a text such as "2g"
    disk: int | str  # limits what it writes outside of volumes
    cpus: float
    user: str
    workdir: str
    backend: str  # a container backend, such as "gvisor"
    configure: Callable[[TaskDefinition], None]  # sets any other field


def milliseconds(name: str, duration: Duration) -> int:
    if isinstance(duration, str):
        found = number_for("_ms", duration)
    else:
        seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
        found = ceil(seconds * 1000) if 0 < seconds < 1e12 else None
    if not found:
        raise ValueError(f'{name}: {duration!r} is not a duration, such as 30 (seconds) or "10m"')
    return found


def megabytes(name: str, size: int | str) -> int:
    found = number_for("_mb", size) if isinstance(size, str) and not size.isdecimal() else int(size)
    if found is None or not 0 < found < 2**32:
        raise ValueError(f'{name}: {size!r} is not a size, such as 512 (MB) or "2g"')
    return found


def words_of(command: Command) -> list[str]:
    return ["sh", "-c", command] if isinstance(command, str) else list(command)


def task_of(
    guid: str, domain: str, image: str, command: Command, settings: ContainerSettings
) -> TaskDefinition:
    """Build the task.

    As in `docker run`, words are passed to the entrypoint. A line for the shell replaces it.
    """
    if unknown := sorted(settings.keys() - ContainerSettings.__optional_keys__):
        raise TypeError(f"unexpected keyword argument {unknown[0]!r}")
    task = TaskDefinition(task_guid=guid, domain=domain, rootfs=from_flag(image))
    words, run = words_of(command), task.action.run
    if words and (isinstance(command, str) or not is_image(task.rootfs)):
        run.path = words.pop(0)
    run.args[:], run.user, run.dir = words, settings.get("user", ""), settings.get("workdir", "")
    task.environment_variables.update(settings.get("env", {}))
    for variable, source in settings.get("secrets", {}).items():
        name, _, key = source.partition("/")
        task.secrets.add(name=name, key=key, environment_variable=variable)
    for path, volume in settings.get("volumes", {}).items():
        task.volume_mounts.add(path=path, volume=volume)
    if "memory" in settings:
        task.memory_mb = megabytes("memory", settings["memory"])
    if "disk" in settings:
        task.disk_mb = megabytes("disk", settings["disk"])
    if backend := settings.get("backend"):
        task.container.backend = backend
    if "cpus" in settings:
        task.container.cpu_percent = ceil(100 * settings["cpus"])
    return task


def app_config(env: Mapping[str, str] | None, secrets: Mapping[str, str] | None) -> AppConfig:
    config = AppConfig(environment_variables=env)
    for variable, source in (secrets or {}).items():
        name, _, key = source.partition("/")
        config.secrets.add(name=name, key=key, environment_variable=variable)
    return config


def restrict_network(
    task: TaskDefinition, *, internet: bool, workloads: bool, own_networks: Iterable[str]
) -> None:
    """Restrict the task's network access.

    `own_networks` has the addresses of the cluster's machines and containers.
    """
    if internet and not workloads:
        task.networks.append(task.task_guid)  # no workload of its domain shares it
        ranges, most = public_ranges(own_networks), limits.EGRESS_RULES_MAX
        task.egress_rules.extend(
            EgressRule(destinations=ranges[at : at + most]) for at in range(0, len(ranges), most)
        )
    elif workloads and not internet:
        task.container.internal = True
    elif not workloads:
        task.container.network_mode = ContainerOptions.NONE


def restore_moment(to: datetime | timedelta | None, now_s: float) -> datetime | None:
    if isinstance(to, timedelta):
        return datetime.fromtimestamp(now_s, UTC) - to
    if to is not None and getattr(to, "tzinfo", None) is None:
        raise ValueError("to must be a datetime with a time zone, or a timedelta")
    return to
