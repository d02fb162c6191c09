"""Maps a container's user and group IDs to the same or to unprivileged host IDs. Blocking.

With a user namespace, the container's root has no privileges outside it. All such containers share
one ID range. Image files are not changed on disk: an ID-mapped mount presents them with IDs from
that range. If the kernel or the file system lacks such mounts, a layer shared by all containers
holds an entry with the new owner for each file, while the contents stay in place.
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
from diegod.rootfs.identity import ProcessUser

from diegod_runc import host, processes, rootfs, syscalls
from diegod_runc.bundle import Place
from diegod_runc.seccomp import kernel_version

#: Root of such a container, as the host counts. systemd and distributions give ids from here up to
#: 2^31 to nobody.
FIRST_ID = 0x7000_0000
IDS = 1 << 16

_NOBODY = 65534
_NAMESPACES_MAX = Path("/proc/sys/user/max_user_namespaces")
_LAYERS_SINCE = (5, 19)  # kernels whose overlays take layers that are mounted with other owners
_BY_OTHERS = 0o001  # may a folder be entered
_NO_SUCH_MOUNTS = (errno.ENOSYS, errno.EINVAL, errno.EOPNOTSUPP)
_giving_owners = threading.Lock()


class IdMapping(Protocol):
    @property
    def root(self) -> int:
        """Of the container, as the host counts."""

    def lay_out(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        """See `rootfs.lay_out`."""

    def bind(self, source: Path, target: Path) -> None:
        """Mount a folder of the host, whose files keep their owners on disk. Raises OSError."""

    def own(self, copy: Path) -> None:
        """Give files that were copied from the container the owners that `bind` expects on disk."""

    def of(self, user: ProcessUser) -> ProcessUser:
        """The same user, as the host counts."""

    def place(self, place: Place) -> Place:
        """Where runc finds the container's parts."""


class HostIds:
    """A container without a user namespace."""

    root = 0

    def lay_out(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        return rootfs.lay_out(lower, bundle, etc)

    def bind(self, source: Path, target: Path) -> None:
        syscalls.bind(source, target)

    def own(self, copy: Path) -> None:
        pass

    def of(self, user: ProcessUser) -> ProcessUser:
        return user

    def place(self, place: Place) -> Place:
        return place


@dataclass(frozen=True)
class OwnIds:
    """A container with a user namespace, which is there from `enter_new` to `remove`."""

    folder: Path  # of this container alone; its root gets there, and not into the cell's folders
    layers: Path  # with new owners, where they are needed
    kernel: str = os.uname().release

    root = FIRST_ID

    @property
    def namespace(self) -> Path:
        return self.folder / "user"

    def enter_new(self) -> None:
        """Make the namespace, and move the calling thread into a new network that belongs to it:
        whoever joins the one may join the other."""
        remove(self.folder)
        self.folder.mkdir(parents=True)
        self.namespace.touch()
        with _inhabited() as process:
            syscalls.bind(process / "ns/user", self.namespace)
            with (process / "ns/net").open() as network:
                syscalls.enter_network(network.fileno())

    def lay_out(self, lower: Path, bundle: Path, etc: Mapping[str, str]) -> Path:
        if rootfs.rootfs_of(bundle).is_mount():
            return rootfs.rootfs_of(bundle)
        with self._shown(lower, rootfs.shown_lower_of(bundle)) as shown:
            return rootfs.lay_out(shown, bundle, etc, FIRST_ID)

    @contextmanager
    def _shown(self, lower: Path, shown: Path) -> Iterator[Path]:
        """The same files with other owners. An overlay that is mounted meanwhile keeps them."""
        syscalls.unmount(shown)  # an agent may have died in here
        shown.mkdir(exist_ok=True)
        try:
            if kernel_version(self.kernel) < _LAYERS_SINCE or not self._show(lower, shown):
                layer = _with_owners(lower, self.layers)
                rootfs.mount_lower(shown, layer, lower)
            yield shown
        except OSError as error:
            raise BackendError(
                f"cannot mount {lower} for a user namespace: {error.strerror}"
            ) from None
        finally:
            syscalls.unmount(shown)

    def _show(self, lower: Path, shown: Path) -> bool:
        try:
            self._bind(lower, shown, read_only=True)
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

    def own(self, copy: Path) -> None:
        _shift_all(copy, _on_disk)

    def of(self, user: ProcessUser) -> ProcessUser:
        if beyond := [each for each in (user.uid, user.gid, *user.groups) if each >= IDS]:
            raise BackendError(
                f"user or group ID {beyond[0]} is too large: IDs in a user namespace must be"
                f" below {IDS}"
            )
        groups = tuple(FIRST_ID + each for each in user.groups)
        return replace(user, uid=FIRST_ID + user.uid, gid=FIRST_ID + user.gid, groups=groups)

    def place(self, place: Place) -> Place:
        """By a way that is open to the container's root."""
        door = self.folder / "root"
        door.mkdir(exist_ok=True)
        for own in (self.folder, self.folder.parent, self.folder.parent.parent):
            own.chmod(0o711)  # whatever the agent's umask is
        for folder in door.parents:
            if not folder.stat().st_mode & _BY_OTHERS:
                raise BackendError(
                    "a container with a user namespace cannot access its files, because other"
                    f" users cannot enter {folder}. Run: chmod o+x {folder}"
                )
        if not door.is_mount():
            syscalls.bind_tree(place.rootfs, door)
        ids = {"containerID": 0, "hostID": FIRST_ID, "size": IDS}
        return replace(place, rootfs=door, userns=self.namespace, ids=ids)


def remove(folder: Path) -> None:
    """What a container has there; also when there is nothing."""
    if not folder.exists():
        return
    root, namespace = folder / "root", folder / "user"
    for mounted in (root, namespace):
        syscalls.unmount(mounted)
    with suppress(FileNotFoundError):
        root.rmdir()
    namespace.unlink(missing_ok=True)
    folder.rmdir()


def remove_all(folders: Path, layers: Path) -> None:
    """By name, not by memory."""
    if folders.exists():
        for folder in folders.iterdir():
            remove(folder)
        folders.rmdir()
    with suppress(OSError):  # other cells of this host may have some
        folders.parent.rmdir()
    shutil.rmtree(layers, ignore_errors=True)


@contextmanager
def _inhabited() -> Iterator[Path]:
    """/proc/PID of a process in new namespaces, with its ids mapped."""
    if not _NAMESPACES_MAX.exists() or int(_NAMESPACES_MAX.read_text()) == 0:
        raise BackendError(
            "user namespaces are disabled on this host. Run: sysctl -w"
            " user.max_user_namespaces=10000"
        )
    answer, told = os.pipe2(os.O_CLOEXEC)
    unshare = host.find("unshare") or "unshare"
    command = [unshare, "--user", "--net", "sh", "-c", "echo; exec sleep 60"]
    try:
        child = processes.spawn(command, output=told)
    finally:
        os.close(told)
    try:
        if said := os.read(answer, 4096).decode(errors="replace").strip():
            raise BackendError(f"cannot create a user namespace: {said}")
        process = Path(f"/proc/{child.pid}")
        for kind in ("uid_map", "gid_map"):
            (process / kind).write_text(f"0 {FIRST_ID} {IDS}")
        yield process
    finally:
        os.close(answer)
        child.kill()
        child.wait()


def _with_owners(lower: Path, layers: Path) -> Path:
    """A layer that has an entry for each file of a root file system."""
    was = lower.stat()
    name = sha256(f"{lower}\0{was.st_ino}\0{was.st_ctime_ns}".encode()).hexdigest()[:16]
    layer = layers / name
    with _giving_owners:
        if not layer.exists():
            _remove_others(layers)
            work = layers / "new"
            shutil.rmtree(work, ignore_errors=True)
            for folder in ("upper", "work", "whole"):
                (work / folder).mkdir(parents=True)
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


def _remove_others(layers: Path) -> None:
    """Those whose root file system has gone."""
    for layer in layers.glob("*"):
        if not (layer / "lower").exists():
            shutil.rmtree(layer)


def _in_namespace(owner: int) -> int:
    return FIRST_ID + min(owner, _NOBODY)


def _on_disk(owner: int) -> int:
    return owner - FIRST_ID if owner >= FIRST_ID else _NOBODY


def _shift_all(root: Path, shifted: Callable[[int], int]) -> None:
    _shift(root, shifted)
    for folder, folders, files in os.walk(root):
        for name in (*folders, *files):
            _shift(Path(folder, name), shifted)


def _shift(path: Path, shifted: Callable[[int], int]) -> None:
    """A new owner takes setuid away, which is given again."""
    was = path.lstat()
    os.lchown(path, shifted(was.st_uid), shifted(was.st_gid))
    if was.st_mode & (stat.S_ISUID | stat.S_ISGID):
        path.chmod(stat.S_IMODE(was.st_mode))
