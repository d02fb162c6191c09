"""Sets up the network modes that do not connect a container to the bridge: host, none, shared."""

import os
import socket
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, NetworkMode
from diegod.oci import etc, host, safe_paths, syscalls
from diegod.oci.procfs import Process

_LOOPBACK = "127.0.0.1"
#: As in Docker, a guest sees the owner's changes. A VPN client sets its DNS server that way.
_SHARED_FILES = ("hosts", "resolv.conf")


@dataclass(frozen=True)
class Attachment:
    """A container's host name, address, network namespace and files such as /etc/hosts."""

    hostname: str
    etc: Mapping[str, str]  # the content of its files in /etc, by name
    address: str = ""
    namespace: Path | None = None  # None: the host's, or a new one that runc creates
    bound_files: Mapping[str, Path] = field(default_factory=dict)  # by path in the container


def on_host(spec: ContainerSpec, gateway: str) -> Attachment:
    """Use the host's network. resolv.conf is not filtered: its loopback servers are reachable."""
    hostname = spec.hostname or socket.gethostname()
    hosts, resolv_conf = host.name_files()
    own = [*spec.extra_hosts, *([(spec.hostname, _LOOPBACK)] if spec.hostname else [])]
    hosts = f"{hosts.rstrip()}\n{etc.extra_lines(_LOOPBACK, gateway, own)}"
    return Attachment(hostname, _files(hostname, hosts, resolv_conf), _LOOPBACK)


def without_network(spec: ContainerSpec, gateway: str) -> Attachment:
    hosts = etc.hosts(_LOOPBACK, spec.hostname, gateway, spec.extra_hosts)
    return Attachment(spec.hostname, _files(spec.hostname, hosts, ""))


def join(directory: Path, owner: Process | None, owner_root: Path) -> Attachment:
    """Let a container share the network of another container, whose process is `owner`.

    The other container's network namespace and name resolution files are bind-mounted in
    `directory`, so that they remain available after it exits. This call blocks.
    """
    leave(directory)
    directory.mkdir(mode=0o700, parents=True)
    try:
        if owner is None:
            raise ProcessLookupError
        _pin(os.open(f"/proc/{owner.pid}/ns/net", os.O_RDONLY), directory / "net")
        if not owner.alive():  # otherwise the pid may have been reused
            raise ProcessLookupError
    except (FileNotFoundError, ProcessLookupError):
        raise BackendError("the container whose network it shares is not running") from None
    bound = {}
    for name in _SHARED_FILES:
        with suppress(OSError):  # the owner has removed the file, or replaced it with a link
            _pin(safe_paths.open_to_read(owner_root, f"etc/{name}"), directory / name)
            bound[f"/etc/{name}"] = directory / name
    hostname = safe_paths.read_text(owner_root, "etc/hostname").strip()[:63]
    files = _files(hostname, etc.hosts(_LOOPBACK, hostname), "")
    return Attachment(hostname, files, namespace=directory / "net", bound_files=bound)


def leave(directory: Path) -> None:
    """Undo `join`, also if it was interrupted or never called."""
    with suppress(FileNotFoundError):
        for file in list(directory.iterdir()):
            syscalls.unmount(file)
            file.unlink(missing_ok=True)
        directory.rmdir()


def is_any_joined(parent: Path) -> bool:
    """Return whether `parent` has a directory of any container that shares another's network."""
    return parent.is_dir() and any(parent.iterdir())


def with_hostname(spec: ContainerSpec, attachment: Attachment) -> ContainerSpec:
    is_own = spec.options.network_mode is NetworkMode.BRIDGE
    return spec if is_own else replace(spec, hostname=attachment.hostname)


def _pin(descriptor: int, target: Path) -> None:
    try:
        target.touch()
        syscalls.bind(Path(f"/proc/self/fd/{descriptor}"), target)
    finally:
        os.close(descriptor)


def _files(hostname: str, hosts: str, resolv_conf: str) -> dict[str, str]:
    return {"hosts": hosts, "hostname": f"{hostname}\n", "resolv.conf": resolv_conf}
