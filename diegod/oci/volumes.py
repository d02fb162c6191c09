"""Mounts anonymous volumes, host directories and tmpfs over a container's overlay.

Each is mounted into the root file system on the host side, so code that reads the container's files
there sees what the container sees. An anonymous volume is a directory in the bundle, for heavy
writing or for writing under a read-only root. It starts as a copy of that path in the root file
system, with owner and mode preserved, and is removed with the bundle. The functions in this module
block.
"""

import os
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path, PurePosixPath

from diegod.contracts.backend import BackendError, Mount
from diegod.oci import syscalls
from diegod.oci.userns import HostIds, IdMapping
from diegod.rootfs import within
from diegod.rootfs.identity import ProcessUser
from diegod.rootfs.image_volumes import fill_image_volumes
from diegod.rootfs.inner_mounts import attach_inner
from diegod.rootfs.subpaths import open_beneath
from diegod.rootfs.volume_content import copy_directory, fill_mounts
from diegod.rootfs.volume_owner import chown_empty_mounts

_VOLUMES_MAX = 64  # an image may declare any number, and each is a mount


def attach(
    bundle: Path,
    rootfs: Path,
    volumes: Sequence[str],
    mounts: Sequence[Mount] = (),
    ids: IdMapping | None = None,
    user: str = "",
) -> None:
    """Mount the volumes, outer paths first. A retry after a crash reuses existing mounts."""
    ids = ids or HostIds()
    if len(volumes) > _VOLUMES_MAX:
        raise BackendError(f"too many volumes: {len(volumes)}; the maximum is {_VOLUMES_MAX}")
    steps: dict[PurePosixPath, Callable[[], None]] = {}
    for number, destination in enumerate(_in_order({_mount_path(volume) for volume in volumes})):
        directory = bundle / "volumes" / str(number)
        if not directory.exists():
            with _mount_errors(destination):
                copy_directory(rootfs, str(destination), directory, owner=ids.root)
        steps[destination] = partial(_attach_volume, directory, rootfs, str(destination), ids.root)
    for mount in mounts:
        destination = _mount_path(mount.path)
        if mount.source is None:
            steps[destination] = partial(_attach_tmpfs, mount, rootfs, ids)
        else:
            steps[destination] = partial(_attach_source, mount, mount.source, rootfs, ids)
    fill_mounts(rootfs, mounts, ids.chown_for_bind)  # before an outer mount hides the image's files
    chown_empty_mounts(rootfs, mounts, user)  # volumes store the container's IDs, not mapped ones
    fill_image_volumes(rootfs, mounts, user, ids.chown_for_bind)
    for destination in _in_order(steps):
        with _mount_errors(destination):
            steps[destination]()


def _mount_path(path: str) -> PurePosixPath:
    if "\0" in path:
        raise BackendError("the path of a volume contains a NUL character")
    destination = PurePosixPath("/", path)
    if destination == PurePosixPath("/"):
        raise BackendError("cannot use / as a volume: specify a directory below it")
    return destination


def _in_order(destinations: Iterable[PurePosixPath]) -> list[PurePosixPath]:
    return sorted(destinations, key=lambda each: (len(each.parts), each))


def _attach_volume(directory: Path, rootfs: Path, destination: str, owner: int) -> None:
    with _closing(_directory_at(rootfs, destination, owner)) as at:
        if not os.path.samestat(directory.stat(), os.fstat(at)):
            syscalls.bind(directory, _path_of(at))
    with _closing(_directory_at(rootfs, destination, owner)) as mounted:
        syscalls.make_private(_path_of(mounted))


def _attach_tmpfs(mount: Mount, rootfs: Path, ids: IdMapping) -> None:
    with _closing(_directory_at(rootfs, mount.path, ids.root)) as at:
        if not _is_mounted(at):
            owner = ids.to_host(ProcessUser(mount.uid, mount.gid))
            size = f"size={mount.size_mb}m," if mount.size_mb else ""
            options = f"{size}mode={mount.mode:o},uid={owner.uid},gid={owner.gid}"
            syscalls.mount_tmpfs(
                _path_of(at), options, executable=mount.executable, read_only=mount.read_only
            )


def _attach_source(mount: Mount, source: Path, rootfs: Path, ids: IdMapping) -> None:
    """Bind-mount a host path into the container's root file system.

    The source and the target are passed as file descriptors, because other containers could replace
    the paths meanwhile.
    """
    with _closing(_open_source(mount, source)) as opened:
        wanted = os.fstat(opened)
        target_at = _directory_at if stat.S_ISDIR(wanted.st_mode) else _file_at
        with _closing(target_at(rootfs, mount.path, ids.root)) as at:
            if not _is_bound(wanted, at):
                ids.bind(_path_of(opened), _path_of(at))
    with _closing(target_at(rootfs, mount.path, ids.root)) as mounted:
        if not os.path.samestat(wanted, os.fstat(mounted)):
            raise BackendError(f"cannot mount {mount.path}: the mount point was moved")
        syscalls.make_private(_path_of(mounted))  # or a nested mount would appear in the source
        attach_inner(_path_of(mounted), mount.inner, ids.bind)
        if mount.read_only:
            syscalls.make_read_only(_path_of(mounted))


def _open_source(mount: Mount, source: Path) -> int:
    if not (source.is_dir() or source.is_file()):
        raise BackendError(f"{source} is not a directory on this cell")
    if mount.subpath:
        return open_beneath(source, mount.subpath, create=mount.create_subpath)
    return os.open(source, os.O_PATH | os.O_CLOEXEC)


def _is_bound(source: os.stat_result, at: int) -> bool:
    """Return whether `source` is mounted at `at`, not just visible through an outer mount."""
    is_same = os.path.samestat(source, os.fstat(at))
    return is_same and _path_of(at).readlink() in syscalls.mount_points()


def _is_mounted(at: int) -> bool:
    """Return whether the directory is on another file system than its parent."""
    return os.stat("..", dir_fd=at).st_dev != os.fstat(at).st_dev


def _directory_at(rootfs: Path, destination: str, owner: int) -> int:
    at = within.make_folder(rootfs, destination, owner)
    if at is None:
        raise BackendError(
            f"cannot mount a volume at {destination}: the path exists and is not a directory"
        )
    return at


def _file_at(rootfs: Path, destination: str, owner: int) -> int:
    at = within.make_file(rootfs, destination, owner)
    if at is None:
        raise BackendError(
            f"cannot mount a file at {destination}: the path exists and is not a file"
        )
    return at


def _path_of(at: int) -> Path:
    """Return a path to exactly this open file, which symbolic links cannot redirect."""
    return Path(f"/proc/self/fd/{at}")


@contextmanager
def _closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _mount_errors(destination: object) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise BackendError(f"cannot mount {destination}: {error.strerror}") from None
