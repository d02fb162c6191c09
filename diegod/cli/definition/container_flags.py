"""Applies container options, such as `--cap-add` and `--user`. The flags have Docker's names."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.definitions.actions import kind_of
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.definitions.repeated_fields import put_by_key, remove_where
from diegod.models.quantities import memory_mb
from diegod.models.validation import container_rules
from diegod.models.validation.admission import Work
from diegod.models.validation.host_option_rules import device_path, parse_device
from diegod.v1.definition_pb2 import ContainerOptions, HostDevice, RunAction

_ULIMIT = re.compile(r"([^=]+)=(-?[0-9]{1,18})(?::(-?[0-9]{1,18}))?")
_CPUS = re.compile(r"[0-9]{1,6}(\.[0-9]{1,6})?|\.[0-9]{1,6}")


@dataclass(frozen=True)
class ContainerFlags:
    heading: ClassVar = "Container"

    cpu: Annotated[
        str,
        typer.Option(
            "--cpu",
            "--cpus",
            metavar="N",
            help="CPU limit in cores, such as 0.5 or 2 (default: no limit).",
        ),
    ] = ""
    init: Annotated[
        bool | None,
        typer.Option(
            "--init/--no-init",
            help="Run an init process that forwards signals and reaps zombies (default: on).",
        ),
    ] = None
    read_only: Annotated[
        bool | None,
        typer.Option(
            "--read-only/--no-read-only",
            help="Mount the root file system read-only, except for volumes that the image "
            "declares (default: off).",
        ),
    ] = None
    shm_size: Annotated[
        str,
        typer.Option(
            "--shm-size",
            metavar="SIZE",
            help="Size of /dev/shm, in MB or with a unit, such as 1g (default: 64).",
        ),
    ] = ""
    ulimit: Annotated[
        list[str] | None,
        typer.Option(
            "--ulimit",
            metavar="NAME=N[:HARD]",
            help="Set a ulimit, such as nofile=65536; -1 means unlimited (repeatable).",
        ),
    ] = None
    cap_add: Annotated[
        list[str] | None,
        typer.Option(
            "--cap-add",
            metavar="CAPABILITY",
            help="Add a Linux capability, such as NET_ADMIN (repeatable). The cell must allow it.",
        ),
    ] = None
    cap_drop: Annotated[
        list[str] | None,
        typer.Option(
            "--cap-drop",
            metavar="CAPABILITY",
            help="Drop a Linux capability (repeatable). ALL drops all default capabilities.",
        ),
    ] = None
    new_privileges: Annotated[
        bool | None,
        typer.Option(
            "--new-privileges/--no-new-privileges",
            help="Let sudo, setuid files and file capabilities raise privileges (default: off, "
            "but on for diegod run).",
        ),
    ] = None
    privileged: Annotated[
        bool | None,
        typer.Option(
            "--privileged/--no-privileged",
            help="Give the container all capabilities and all devices of its cell (default: off). "
            "An admin must grant it.",
        ),
    ] = None
    device: Annotated[
        list[str] | None,
        typer.Option(
            "--device",
            metavar="HOST_PATH[:PATH][:rwm]",
            help="Add a device of the cell, or a directory of devices such as /dev/dri "
            "(repeatable). An admin must grant it.",
        ),
    ] = None
    sysctl: Annotated[
        list[str] | None,
        typer.Option(
            "--sysctl",
            metavar="NAME=VALUE",
            help="Set a namespaced kernel parameter, such as net.core.somaxconn=1024 (repeatable).",
        ),
    ] = None
    group_add: Annotated[
        list[str] | None,
        typer.Option(
            "--group-add", metavar="GROUP", help="Add a supplementary group (repeatable)."
        ),
    ] = None
    user: Annotated[
        str | None,
        typer.Option(
            "-u",
            "--user",
            metavar="USER[:GROUP]",
            help="User and group to run as, by name or ID (default: the image's user).",
        ),
    ] = None
    workdir: Annotated[
        str | None,
        typer.Option(
            "-w",
            "--workdir",
            metavar="PATH",
            help="Working directory in the container (default: the image's, or /).",
        ),
    ] = None
    userns: Annotated[
        bool | None,
        typer.Option(
            "--userns/--no-userns",
            help="Run in a user namespace, so that root in the container is unprivileged on the "
            "host (default: off).",
        ),
    ] = None

    backend: Annotated[
        str,
        typer.Option(
            "--backend",
            metavar="NAME",
            help="Container backend, such as gvisor. The workload runs only on cells that have it. "
            "auto removes the choice (default: the cell's first backend).",
        ),
    ] = ""

    def apply(self, definition: Work) -> None:
        self._set_options(definition.container)
        if not definition.container.ByteSize():
            definition.ClearField("container")
        if self.user is not None:
            _run_action(definition, "--user").user = self.user
        if self.workdir is not None:
            _run_action(definition, "--workdir").dir = self.workdir

    def _set_options(self, options: ContainerOptions) -> None:
        if self.backend:
            options.backend = chosen_backend(self.backend)
        if self.cpu:
            options.cpu_percent = cpu_percent(self.cpu)
        if self.init is not None:
            options.init = self.init
        if self.read_only is not None:
            options.read_only_root = self.read_only
        if self.shm_size:
            options.shm_mb = _shm_mb(self.shm_size)
        if self.userns is not None:
            options.user_namespace = self.userns
        ulimits = dict(_ulimits(self.ulimit or ()))
        for name in ulimits:
            options.ulimits.pop(container_rules.ulimit(name), None)  # the stored spelling
            options.hard_ulimits.pop(container_rules.ulimit(name), None)
        for name, (soft, hard) in ulimits.items():
            options.ulimits[name] = soft
            if hard != soft:
                options.hard_ulimits[name] = hard
        if self.new_privileges is not None:
            options.allow_new_privileges = self.new_privileges
        if self.privileged is not None:
            options.privileged = self.privileged
        put_by_key(options.devices, [_device(each) for each in self.device or ()], device_path)
        options.sysctls.update(dict(map(_sysctl, self.sysctl or ())))
        put_by_key(options.groups, self.group_add or (), str)
        _set_capabilities(options, self.cap_add or (), self.cap_drop or ())


def _set_capabilities(options: ContainerOptions, add: Sequence[str], drop: Sequence[str]) -> None:
    """Apply the capability flags. Adding a capability undoes an earlier drop, and vice versa."""
    key = container_rules.capability
    remove_where(options.drop_capabilities, lambda name: key(name) in map(key, add))
    remove_where(options.add_capabilities, lambda name: key(name) in map(key, drop))
    put_by_key(options.add_capabilities, add, key)
    put_by_key(options.drop_capabilities, drop, key)


def _device(text: str) -> HostDevice:
    try:
        return parse_device(text)
    except ValueError as error:
        raise CliError(f"--device: {error}", USAGE) from None


def _sysctl(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not (name and equals):
        form = "NAME=VALUE, such as net.core.somaxconn=1024"
        raise CliError(f'--sysctl: "{text}" is not {form}', USAGE)
    return name, value


def _run_action(definition: Work, flag: str) -> RunAction:
    """Return the definition's command. Writing to it would discard an action of another kind."""
    kind = kind_of(definition.action)
    if kind not in ("", "run"):
        raise CliError(
            f'{flag} needs a single command, but the action is of type "{kind}". '
            "Edit the spec file and run diegod apply",
            USAGE,
        )
    return definition.action.run


def _ulimits(given: Sequence[str]) -> Iterator[tuple[str, tuple[int, int]]]:
    for text in given:
        match = _ULIMIT.fullmatch(text)
        if match is None:
            raise CliError(f'--ulimit: "{text}" is not NAME=NUMBER, such as nofile=65536', USAGE)
        name, soft, hard = match.groups()
        yield name, (int(soft), int(hard or soft))


def cpu_percent(cpus: str) -> int:
    if not _CPUS.fullmatch(cpus) or not (percent := round(float(cpus) * 100)):
        raise CliError(f'--cpu: "{cpus}" is not a positive number of CPUs, such as 0.5 or 2', USAGE)
    return percent


def _shm_mb(text: str) -> int:
    try:
        return min(memory_mb(text), 2**32 - 1)  # validation rejects this with any other problems
    except ValueError as error:
        raise CliError(f"--shm-size: {error}", USAGE) from None
