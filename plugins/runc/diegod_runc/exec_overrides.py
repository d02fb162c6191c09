"""Describes a process that has another user or working directory than the container's main one."""

from pathlib import Path
from typing import Any

from diegod.contracts.exec import ExecOverrides
from diegod.rootfs.identity import identify

from diegod_runc import config_file, safe_paths
from diegod_runc.rootfs import rootfs_of


def overridden(bundle: Path, overrides: ExecOverrides) -> dict[str, Any]:
    """Return the `process` of config.json, changed. Raises BackendError for an unknown user."""
    process = dict(config_file.process(bundle))
    if overrides.working_dir:
        process["cwd"] = overrides.working_dir
    if not overrides.user:
        return process
    root, main = rootfs_of(bundle), process["user"]
    passwd, group = (safe_paths.read_text(root, name) for name in ("etc/passwd", "etc/group"))
    before = identify(str(main["uid"]), passwd, group)
    # As in Docker, the groups that the definition adds apply to every user.
    added = [str(gid) for gid in main.get("additionalGids", ()) if gid not in before.groups]
    user = identify(overrides.user, passwd, group, added)
    process["user"] = {"uid": user.uid, "gid": user.gid, "additionalGids": list(user.groups)}
    homes = {f"HOME={before.home}": f"HOME={user.home}"}  # a HOME of the definition remains
    process["env"] = [homes.get(entry, entry) for entry in process["env"]]
    return process
