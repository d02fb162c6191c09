"""Decides which uploaded env files, private keys and dumps a builder must not publish. Pure."""

import posixpath
from collections.abc import Sequence
from dataclasses import replace

from diegod.client.sources import SourceTree
from diegod.client.sources.notes import list_paths

#: The server of the first sends any file. Apache denies the hidden ones, which PHP can still read.
_STATIC, _PHP = "static", "php"
#: Many frameworks serve these directories.
_SERVED = ("public/", "static/")


def hide_private_data(
    uploaded: SourceTree, paths: Sequence[str], member: str, builder: str
) -> tuple[SourceTree, list[str]]:
    """Return the tree to build, and notes. `paths` are relative to its directory `member`."""
    has_public = posixpath.join(member, "public/index.php") in uploaded.paths()
    serves_all = builder == _STATIC or (builder == _PHP and not has_public)
    served = [each for each in paths if serves_all or each.startswith(_SERVED)]
    hidden = dict.fromkeys([*uploaded.hidden, *(posixpath.join(member, each) for each in served)])
    profile = posixpath.join(member, ".profile")  # each process runs these scripts
    build_only = [x for x in uploaded.build_only if builder != _PHP and not x.startswith(profile)]
    note = (
        f"Not served, because it is an env file, a private key or a dump: {list_paths(served)}. "
        "To serve such a file, add !PATH to .cfignore."
    )
    return replace(uploaded, hidden=[*hidden], build_only=build_only), [note] if served else []
