"""Locates and writes files in the user's home directory, also under sudo."""

import getpass
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.world.atomic_files import write_atomically

if TYPE_CHECKING:
    import pwd


def home_directory(environ: Mapping[str, str]) -> Path:
    owner = sudo_user(environ)
    return Path(owner.pw_dir) if owner else Path(environ.get("HOME") or Path.home())


def sudo_user(environ: Mapping[str, str]) -> "pwd.struct_passwd | None":
    if not environ.get("SUDO_UID", "").isdigit() or not hasattr(os, "geteuid") or os.geteuid():
        return None
    import pwd  # not on Windows

    try:
        return pwd.getpwuid(int(environ["SUDO_UID"]))
    except KeyError:
        return None


def replace_file(path: Path, content: str, owner: "pwd.struct_passwd | None") -> None:
    """Replace the file atomically: a reader sees the old file or the new one."""
    made = [each for each in (path.parent, path.parent.parent) if not each.exists()]
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    ids = (owner.pw_uid, owner.pw_gid) if owner else None
    for each in made:
        if ids is not None:
            os.chown(each, *ids)
    write_atomically(path, content, mode=0o600, owner=ids, sync=True, is_shared=True)


def local_user_name(environ: Mapping[str, str]) -> str:
    name = (environ.get("SUDO_USER") or getpass.getuser()).lower()
    return re.sub(r"[^a-z0-9]+", "-", name).strip("-") or "admin"
