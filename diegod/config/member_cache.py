"""Stores the BBS members that a client has learned, in the user's cache directory.

The contexts file stays untouched, so it may be read-only, and concurrent commands cannot undo an
edit. A cache that cannot be read or written is ignored.
"""

import hashlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from diegod.config import rules
from diegod.config.user_files import home_directory, replace_file, sudo_user
from diegod.world.text_files import TextError, read_text

_BYTES_MAX = 65_536


@dataclass(frozen=True)
class MemberCache:
    #: Identifies the context, so that one with other addresses or credentials starts empty.
    key: str
    environ: Mapping[str, str] = field(repr=False)

    @property
    def path(self) -> Path:
        root = self.environ.get("XDG_CACHE_HOME") or home_directory(self.environ) / ".cache"
        digest = hashlib.sha256(self.key.encode()).hexdigest()[:16]
        return Path(root) / "diegod" / f"members-{digest}"

    def read(self) -> list[str]:
        try:
            return [rules.address(each) for each in read_text(self.path, _BYTES_MAX).split()]
        except (OSError, TextError, ValueError, RuntimeError):  # RuntimeError: no home directory
            return []

    def write(self, addresses: Sequence[str]) -> None:
        with suppress(OSError, RuntimeError):
            replace_file(self.path, "\n".join(addresses), sudo_user(self.environ))
