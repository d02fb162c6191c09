"""Maps a container's user and group IDs to the same or to unprivileged host IDs.

With a user namespace, the container's root has no privileges outside it. All such containers share
one ID range. Image files are not changed on disk: an ID-mapped mount presents them with IDs from
that range. If the kernel or the file system lacks such mounts, a layer shared by all containers
holds an entry with the new owner for each file, while the contents stay in place. The functions in
this module block.
"""

import errno
import os
import shutil
import stat
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path
from typing import Protocol

from diegod.contracts.backend import BackendError
from diegod.oci import host, processes, rootfs, syscalls
from diegod.oci.bundle import Place
from diegod.oci.seccomp import kernel_version
from diegod.rootfs.identity import ProcessUser

#: The host ID of root in a user namespace. systemd and distributions assign no IDs from here up to
#: 2^31.
FIRST_ID = 0x7000_0000
IDS = 1 << 16

_NOBODY = 65534
_NAMESPACES_MAX = Path("/proc/sys/user/max_user_namespaces")
_LAYERS_SINCE = (5, 19)  # the first kernel whose overlayfs accepts ID-mapped layers
_OTHERS_EXECUTE = 0o001  # the permission for other users to enter a directory
_NO_SUCH_MOUNTS = (errno.ENOSYS, errno.EINVAL, errno.EOPNOTSUPP)
_layers_lock = threading.Lock()


class IdMapping(Protocol):
    @property
    def root(self) -> int:
        """The host ID of the container's root user."""

    def mount_rootfs(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        """Mount the container's root file system; see `rootfs.mount_rootfs`."""

    def bind(self, source: Path, target: Path) -> None:
        """Mount a host directory without changing the owners on disk.

        Raise OSError on failure.
        """

    def chown_for_bind(self, copy: Path) -> None:
        """Give files that were copied from the container the owners that `bind` expects on disk."""

    def to_host(self, user: ProcessUser) -> ProcessUser:
        """Return the user with its IDs converted to host IDs."""

    def place(self, place: Place) -> Place:
        """Return `place` with the paths and ID mapping that runc must use."""


class HostIds:
    """The identity mapping, for a container without a user namespace."""

    root = 0

    def mount_rootfs(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        return rootfs.mount_rootfs(lower, bundle, etc)

    def bind(self, source: Path, target: Path) -> None:
        syscalls.bind(source, target)

    def chown_for_bind(self, copy: Path) -> None:
        pass

    def to_host(self, user: ProcessUser) -> ProcessUser:
        return user

    def place(self, place: Place) -> Place:
        return place


@dataclass(frozen=True)
class OwnIds:
    """The mapping of a container's user namespace, which exists from `enter_new` to `remove`."""

    directory: Path  # per container; its root user can enter this, but not the cell's directories
    layers: Path  # holds the owner layers, for hosts without ID-mapped mounts
    kernel: str = os.uname().release

    root = FIRST_ID

    @property
    def namespace(self) -> Path:
        return self.directory / "user"

    def enter_new(self) -> None:
        """Create the user namespace, and move the calling thread into a new network namespace.

        The user namespace owns the network namespace, so a process that joins the former may join
        the latter.
        """
        remove(self.directory)
        self.directory.mkdir(parents=True)
        self.namespace.touch()
        with _namespace_process() as process:
            syscalls.bind(process / "ns/user", self.namespace)
            with (process / "ns/net").open() as network:
                syscalls.enter_network(network.fileno())

    def mount_rootfs(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        if rootfs.rootfs_of(bundle).is_mount():
            return rootfs.rootfs_of(bundle)
        with self._mapped_view(lower, rootfs.mapped_lower_of(bundle)) as view:
            return rootfs.mount_rootfs(view, bundle, etc, FIRST_ID)

    @contextmanager
    def _mapped_view(self, lower: Path, view: Path) -> Iterator[Path]:
        """Temporarily mount `lower` at `view`, with file owners mapped into the user namespace.

        An overlay that is mounted on `view` keeps the mapped owners after `view` is unmounted.
        """
        syscalls.unmount(view)  # a crashed agent may have left it mounted
        view.mkdir(exist_ok=True)
        try:
            if kernel_version(self.kernel) < _LAYERS_SINCE or not self._try_id_mapped_mount(
                lower, view
            ):
                layer = _owner_layer(lower, self.layers)
                rootfs.mount_lower(view, layer, lower)
            yield view
        except OSError as error:
            raise BackendError(
                f"cannot mount {lower} for a user namespace: {error.strerror}"
            ) from None
        finally:
            syscalls.unmount(view)

    def _try_id_mapped_mount(self, lower: Path, view: Path) -> bool:
        try:
            self._bind(lower, view, read_only=True)
        except OSError as error:
            if error.errno in _NO_SUCH_MOUNTS:
                return False
            raise
        return True

    def bind(self, source: Path, target: Path) -> None:
        try:
            self._bind(source, target)
        except OSError as error:
            if error.errno in _NO_SUCH_MOUNTS:
                raise BackendError(
                    f"cannot mount {source.resolve()} in a user namespace: this requires ID-mapped"
                    " mounts, which need Linux 5.12 or later and a file system that supports them"
                ) from None
            raise

    def _bind(self, source: Path, target: Path, *, read_only: bool = False) -> None:
        with self.namespace.open() as namespace:
            syscalls.bind_id_mapped(source, target, namespace.fileno(), read_only=read_only)

    def chown_for_bind(self, copy: Path) -> None:
        _shift_all(copy, _on_disk)

    def to_host(self, user: ProcessUser) -> ProcessUser:
        if too_large := [each for each in (user.uid, user.gid, *user.groups) if each >= IDS]:
            raise BackendError(
                f"user or group ID {too_large[0]} is too large: IDs in a user namespace must be"
                f" below {IDS}"
            )
        groups = tuple(FIRST_ID + each for each in user.groups)
        return replace(user, uid=FIRST_ID + user.uid, gid=FIRST_ID + user.gid, groups=groups)

    def place(self, place: Place) -> Place:
        """Bind the root file system at a path that the container's root user can reach."""
        entry = self.directory / "root"
        entry.mkdir(exist_ok=True)
        for path in (self.directory, self.directory.parent, self.directory.parent.parent):
            path.chmod(0o711)  # regardless of the agent's umask
        for directory in entry.parents:
            if not directory.stat().st_mode & _OTHERS_EXECUTE:
                raise BackendError(
                    "a container with a user namespace cannot access its files, because other"
                    f" users cannot enter {directory}. Run: chmod o+x {directory}"
                )
        if not entry.is_mount():
            syscalls.bind_tree(place.rootfs, entry)
        ids = {"containerID": 0, "hostID": FIRST_ID, "size": IDS}
        return replace(place, rootfs=entry, userns=self.namespace, ids=ids)


def remove(directory: Path) -> None:
    """Unmount and remove a container's user namespace directory if it exists."""
    if not directory.exists():
        return
    root, namespace = directory / "root", directory / "user"
    for mounted in (root, namespace):
        syscalls.unmount(mounted)
    with suppress(FileNotFoundError):
        root.rmdir()
    namespace.unlink(missing_ok=True)
    directory.rmdir()


def remove_all(directories: Path, layers: Path) -> None:
    """Remove all of a cell's user namespace directories and metadata-only overlay layers."""
    if directories.exists():
        for directory in directories.iterdir():
            remove(directory)
        directories.rmdir()
    with suppress(OSError):  # other cells on this host may still use it
        directories.parent.rmdir()
    shutil.rmtree(layers, ignore_errors=True)


@contextmanager
def _namespace_process() -> Iterator[Path]:
    """Yield /proc/PID of a temporary process in new user and network namespaces with mapped IDs."""
    if not _NAMESPACES_MAX.exists() or int(_NAMESPACES_MAX.read_text()) == 0:
        raise BackendError(
            "user namespaces are disabled on this host. Run: sysctl -w"
            " user.max_user_namespaces=10000"
        )
    reading, writing = os.pipe2(os.O_CLOEXEC)
    unshare = host.find("unshare") or "unshare"
    command = [unshare, "--user", "--net", "sh", "-c", "echo; exec sleep 60"]
    try:
        child = processes.spawn(command, output=writing)
    finally:
        os.close(writing)
    try:
        if message := os.read(reading, 4096).decode(errors="replace").strip():
            raise BackendError(f"cannot create a user namespace: {message}")
        process = Path(f"/proc/{child.pid}")
        for kind in ("uid_map", "gid_map"):
            (process / kind).write_text(f"0 {FIRST_ID} {IDS}")
        yield process
    finally:
        os.close(reading)
        child.kill()
        child.wait()


def _owner_layer(lower: Path, layers: Path) -> Path:
    """Return a metadata-only layer with a mapped owner for each file, creating it if necessary."""
    status = lower.stat()
    name = sha256(f"{lower}\0{status.st_ino}\0{status.st_ctime_ns}".encode()).hexdigest()[:16]
    layer = layers / name
    with _layers_lock:
        if not layer.exists():
            _remove_stale_layers(layers)
            work = layers / "new"
            shutil.rmtree(work, ignore_errors=True)
            for directory in ("upper", "work", "whole"):
                (work / directory).mkdir(parents=True)
            (work / "lower").symlink_to(lower)
            try:
                rootfs.mount_layers(
                    work / "whole", lower, work / "upper", work / "work", "metacopy=on"
                )
                _shift_all(work / "whole", _in_namespace)
            finally:
                syscalls.unmount(work / "whole")
            work.rename(layer)
    return layer / "upper"


def _remove_stale_layers(layers: Path) -> None:
    """Remove the layers whose root file system no longer exists."""
    for layer in layers.glob("*"):
        if not (layer / "lower").exists():
            shutil.rmtree(layer)


def _in_namespace(owner: int) -> int:
    return FIRST_ID + min(owner, _NOBODY)


def _on_disk(owner: int) -> int:
    return owner - FIRST_ID if owner >= FIRST_ID else _NOBODY


def _shift_all(root: Path, shifted: Callable[[int], int]) -> None:
    _shift(root, shifted)
    for directory, directories, files in os.walk(root):
        for name in (*directories, *files):
            _shift(Path(directory, name), shifted)


def _shift(path: Path, shifted: Callable[[int], int]) -> None:
    """Change a file's owner, and restore the setuid and setgid bits, which chown clears."""
    status = path.lstat()
    os.lchown(path, shifted(status.st_uid), shifted(status.st_gid))
    if status.st_mode & (stat.S_ISUID | stat.S_ISGID):
        path.chmod(stat.S_IMODE(status.st_mode))
