"""Locates root file systems, and mounts a private overlay for each container.

The lower layer is shared and never changed, and the upper layer is in the container's bundle. The
backend's own files are written to the upper layer before it is mounted, so that the image's content
cannot interfere.
"""

import html
import os
import shutil
import stat
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, RootfsNotFound
from diegod.oci import safe_paths, small_files, syscalls
from diegod.rootfs.busybox import INDEX, TEMPLATE, build_busybox

__all__ = ["build_busybox", "fill_in_index", "find_lower", "mount_rootfs", "rootfs_of", "tear_down"]


def find_lower(rootfs: str, preloaded: Mapping[str, Path]) -> Path:
    """Return the directory that `preloaded:NAME` or `dir:/PATH` refers to."""
    kind, _, name = rootfs.partition(":")
    if kind == "preloaded":
        return _preloaded(name, preloaded)
    if kind == "dir":
        return _existing(Path(name), rootfs)
    raise RootfsNotFound(
        f"unsupported rootfs {rootfs!r}: this cell supports preloaded:NAME and dir:/PATH"
    )


def _preloaded(name: str, preloaded: Mapping[str, Path]) -> Path:
    if name not in preloaded:
        known = ", ".join(sorted(preloaded)) or "none"
        raise RootfsNotFound(f"rootfs preloaded:{name} not found on this cell (available: {known})")
    return _existing(preloaded[name], f"preloaded:{name}")


def _existing(path: Path, rootfs: str) -> Path:
    if not path.is_absolute() or not path.is_dir():
        raise RootfsNotFound(f"rootfs {rootfs}: {path} is not a directory on this cell")
    return path


def rootfs_of(bundle: Path) -> Path:
    return bundle / "rootfs"


def mapped_lower_of(bundle: Path) -> Path:
    """Return the temporary mount point of the lower layer with mapped owners; see `userns`."""
    return bundle / "lower"


def mount_rootfs(lower: Path, bundle: Path, etc: Mapping[str, str], root_id: int = 0) -> Path:
    """Mount the container's overlay, with the `etc` files in /etc, and return its path.

    `root_id` is the host ID of the container's root user. If the overlay is already mounted, as in
    a retry after a crash, it is left unchanged.
    """
    rootfs = rootfs_of(bundle)
    if os.path.ismount(rootfs):
        return rootfs
    upper, work = bundle / "upper", bundle / "work"
    for directory in (upper, work, rootfs):
        directory.mkdir(parents=True, exist_ok=True)
    _copy_mode_and_owner(lower.lstat(), upper)
    _put_etc(lower, upper, etc, root_id)
    _put_index(lower, upper, root_id)
    try:
        mount_layers(rootfs, lower, upper, work)
    except OSError as error:
        raise BackendError(_overlay_error_message(error, bundle)) from None
    return rootfs


def mount_layers(target: Path, lower: Path, upper: Path, work: Path, *more: str) -> None:
    """Mount an overlay. `more` are additional overlayfs options. Raise OSError on failure."""
    syscalls.mount_overlay(target, ",".join([_options(lower, upper, work), *more]))


def mount_lower(target: Path, owners: Path, lower: Path) -> None:
    """Mount `lower` at `target` with the file owners from the metadata-only layer `owners`.

    Raise OSError on failure.
    """
    layers = ":".join(map(_escaped, (owners, lower)))
    syscalls.mount_overlay(target, f"lowerdir={layers},metacopy=on")


def tear_down(bundle: Path) -> None:
    """Unmount the root file system and remove all that the container has written."""
    syscalls.unmount(mapped_lower_of(bundle))
    syscalls.unmount(rootfs_of(bundle))
    _release_mount_point(rootfs_of(bundle))
    while bundle.exists():
        with suppress(FileNotFoundError):  # another agent of this cell is also removing it
            shutil.rmtree(bundle)


def _release_mount_point(rootfs: Path) -> None:
    """Remove the mount point `rootfs`. If that fails, unmount everything below it.

    Host directories may be mounted there, and deleting the bundle would delete their files. Once
    the mount point is removed, nothing more can be mounted below it.
    """
    try:
        rootfs.rmdir()
    except FileNotFoundError:
        return
    except OSError:
        below = [mount for mount in syscalls.mount_points() if rootfs in mount.parents]
        for mount in sorted(below, key=lambda each: len(each.parts), reverse=True):
            syscalls.unmount(mount)


def _options(lower: Path, upper: Path, work: Path) -> str:
    layers = {"lowerdir": lower, "upperdir": upper, "workdir": work}
    return ",".join(f"{name}={_escaped(path)}" for name, path in layers.items())


def _escaped(path: Path) -> str:
    """Escape a path for overlayfs, where a colon separates layers and a comma separates options."""
    text = str(path)
    for special in ("\\", ":", ","):
        text = text.replace(special, f"\\{special}")
    return text


def _overlay_error_message(error: OSError, bundle: Path) -> str:
    return (
        f"cannot mount the root file system at {bundle}: {error.strerror}."
        " overlayfs requires root, and a directory that is not itself on an overlay"
    )


def _copy_mode_and_owner(lower_stat: os.stat_result, upper: Path) -> None:
    """Give a directory of the upper layer the mode and owner that it has in the lower layer."""
    os.chown(upper, lower_stat.st_uid, lower_stat.st_gid)
    os.chmod(upper, stat.S_IMODE(lower_stat.st_mode))


def _create_upper_directory(lower: Path, upper: Path, name: str, root_id: int) -> bool:
    """Create an upper-layer directory. Return False if the lower layer has a file or link there."""
    directory = upper / name
    try:
        lower_stat = os.lstat(f"{lower}/{name}")
    except FileNotFoundError:
        directory.mkdir(exist_ok=True)
        directory.chmod(0o755)
        os.chown(directory, root_id, root_id)
        return True
    if not stat.S_ISDIR(lower_stat.st_mode):
        return False
    directory.mkdir(exist_ok=True)
    _copy_mode_and_owner(lower_stat, directory)
    return True


def _put_etc(lower: Path, upper: Path, etc: Mapping[str, str], root_id: int) -> None:
    """Write the /etc files to the upper layer. They hide the image's, even symbolic links."""
    if not _create_upper_directory(lower, upper, "etc", root_id):
        return
    for name, text in etc.items():
        _put(f"{upper}/etc/{name}", text, root_id)


def _put_index(lower: Path, upper: Path, root_id: int) -> None:
    if safe_paths.read_text(lower, TEMPLATE) and _create_upper_directory(
        lower, upper, "www", root_id
    ):
        _put(f"{upper}/{INDEX}", "", root_id)


def _put(path: str, text: str, owner: int) -> None:
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    try:
        small_files.write_all(file, text.encode())
        os.fchown(file, owner, owner)
        os.fchmod(file, 0o644)
    finally:
        os.close(file)


def fill_in_index(rootfs: Path, spec: ContainerSpec, pid: int) -> None:
    """Render the index page if the root file system has a template for it.

    A static web server cannot know which container it runs in, so the page is written once the
    container has a PID and before its command runs.
    """
    template = safe_paths.read_text(rootfs, TEMPLATE)
    if not template:
        return
    known = {**spec.labels, "cell": spec.owner.cell_id, "handle": spec.handle, "pid": str(pid)}
    for name, value in known.items():
        template = template.replace(f"{{{name}}}", html.escape(value))
    safe_paths.replace_text(rootfs, INDEX, template)
