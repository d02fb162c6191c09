"""Locates and writes files in the user's home directory, also under sudo."""

import getpass
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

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
    aside = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        descriptor = os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        for each in [*made, aside] if owner else []:
            os.chown(each, owner.pw_uid, owner.pw_gid)  # type: ignore[union-attr]
        aside.replace(path)
    finally:
        aside.unlink(missing_ok=True)


def local_user_name(environ: Mapping[str, str]) -> str:
    name = (environ.get("SUDO_USER") or getpass.getuser()).lower()
    return re.sub(r"[^a-z0-9]+", "-", name).strip("-") or "admin"
