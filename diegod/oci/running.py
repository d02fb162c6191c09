"""Describes a running container to the code that starts commands in it, or reads its files."""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from diegod.contracts.exec import ExecOverrides, FileAccess
from diegod.oci import bundle, config_file, safe_paths
from diegod.oci.cgroups import Cgroups
from diegod.oci.file_access import open_access
from diegod.oci.procfs import Process
from diegod.oci.rootfs import rootfs_of
from diegod.rootfs.identity import identify


@dataclass(frozen=True)
class RunningContainer:
    """The files of a running container on the host."""

    handle: str
    bundle: Path  # its OCI bundle, which is removed with it

    @property
    def rootfs(self) -> Path:
        """Its root file system, with its volumes. The container controls the links in it."""
        return rootfs_of(self.bundle)

    @property
    def private_directory(self) -> Path:
        """The directory for files that contain its environment, which may have secrets."""
        return config_file.real_directory(self.bundle)

    def exec_process(
        self, argv: Sequence[str], env: Mapping[str, str], overrides: ExecOverrides
    ) -> dict[str, Any]:
        """Return the OCI process of a further command. Raise BackendError for an unknown user."""
        return bundle.exec_process(self._main_process(overrides), argv, env)

    def open_files(self, process: Process) -> FileAccess | None:
        """Return access to the root directory of a host process, or None if that has exited.

        The access has the IDs and the capabilities of the container's main process.
        """
        return open_access(process, config_file.process(self.bundle))

    def _main_process(self, overrides: ExecOverrides) -> dict[str, Any]:
        process = dict(config_file.process(self.bundle))
        if overrides.working_dir:
            process["cwd"] = overrides.working_dir
        if not overrides.user:
            return process
        root, main = self.rootfs, process["user"]
        passwd, group = (safe_paths.read_text(root, name) for name in ("etc/passwd", "etc/group"))
        before = identify(str(main["uid"]), passwd, group)
        # As in Docker, the groups that the definition adds apply to every user.
        added = [str(gid) for gid in main.get("additionalGids", ()) if gid not in before.groups]
        user = identify(overrides.user, passwd, group, added)
        process["user"] = {"uid": user.uid, "gid": user.gid, "additionalGids": list(user.groups)}
        # a HOME that the definition sets is unchanged
        homes = {f"HOME={before.home}": f"HOME={user.home}"}
        process["env"] = [homes.get(entry, entry) for entry in process["env"]]
        return process


def parent_command(cgroups: Cgroups, cgroup: str, pid_file: str = "") -> list[str]:
    """Return the command line of `exec_parent`, to which the caller appends the runtime's."""
    program = Path(__file__).with_name("exec_parent.py")
    directories = (f"{root}/{cgroup}" for root in cgroups.roots)
    return [sys.executable, "-I", "-S", str(program), pid_file, *directories, "--"]
