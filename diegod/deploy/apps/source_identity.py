"""Recognizes a project in any of its checkouts, so that another one does not replace its app."""

import asyncio
import hashlib
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.client.sources import SourceError, SourceTree, pack_source
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.world.programs import output_of

_GIT, _DIRECTORY = "git:", "directory:"
_GIT_TIMEOUT_S = 5.0
_MARKS_MAX = 8
_IDS_MAX = 32


def git_output(directory: Path, *arguments: str) -> str:
    """Return "" without git or a repository."""
    try:
        return output_of(["git", "-C", str(directory), *arguments], OSError, _GIT_TIMEOUT_S).strip()
    except OSError:
        return ""


@dataclass(frozen=True)
class SourceIdentity:
    """The identifiers of a project.

    One is not enough: a shallow clone lacks the first commit, and a fork has another remote.
    """

    ids: Sequence[str] = ()
    #: These match the ids of a release, but are not recorded. CI checks out many repositories at
    #: one path, and each deployment from Git has another commit.
    aliases: Sequence[str] = ()

    def other_project(self, recorded: Collection[str]) -> str:
        """Return the directory of the recorded project if it is another one, or ""."""
        own = {*self.ids, *self.aliases}
        has_git = all(any(each.startswith(_GIT) for each in ids) for ids in (recorded, own))
        kind = _GIT if has_git else _DIRECTORY
        if any(each in own for each in recorded if each.startswith(kind)):
            return ""
        places = (each.removeprefix(_DIRECTORY) for each in recorded if each.startswith(_DIRECTORY))
        return in_one_line(next(places, ""), 200)

    def merged_with(self, recorded: Sequence[str]) -> list[str]:
        """Return the ids of the next release, which still recognizes the other checkouts."""
        earlier = () if self.other_project(recorded) else recorded
        ids = [*dict.fromkeys([*self.ids, *earlier])]
        # The oldest ids remain, because each shallow clone adds one that no other checkout has.
        return [*ids[:-_MARKS_MAX][: _IDS_MAX - _MARKS_MAX], *ids[-_MARKS_MAX:]]


def source_identity(directory: Path, deployed_commit: str = "") -> SourceIdentity:
    """`deployed_commit` is that of the app's release, if the cluster has deployed it from Git."""
    place = _DIRECTORY + in_one_line("/".join(directory.resolve().parts[-2:]), 200)
    top, _, prefix = git_output(
        directory, "rev-parse", "--show-toplevel", "--show-prefix"
    ).partition("\n")
    if not top:
        return SourceIdentity([place])

    def marked(*marks: str) -> list[str]:
        texts = (f"{mark} {prefix}".encode(errors="replace") for mark in marks[:_MARKS_MAX] if mark)
        return [_GIT + hashlib.sha256(text).hexdigest()[:16] for text in texts]

    urls = git_output(directory, "config", "--get-regexp", r"^remote\..*\.url$").splitlines()
    remotes = [_repository(line.partition(" ")[2]) for line in urls]
    roots = git_output(directory, "rev-list", "--max-parents=0", "HEAD").split()[-2:]
    is_known = deployed_commit.isalnum() and git_output(
        directory, "cat-file", "-t", deployed_commit
    )
    return SourceIdentity(
        [place, *marked(*roots, *(remotes or [top]))],
        marked(top, deployed_commit if is_known else ""),
    )


async def source_digest(source: SourceTree, domain: str) -> str:
    """Return the digest that the source's layer has in this domain. Raises DeployError."""
    try:
        return (await asyncio.to_thread(pack_source, source, domain)).digest
    except SourceError as error:
        raise DeployError(Reason.FAILED, str(error)) from None


def _repository(url: str) -> str:
    """Normalize a repository's address, so that its SSH and HTTPS forms are equal.

    Credentials are ignored.
    """
    address = re.sub(r"^(\w+://)?([^/@]*@)?", "", url)
    return re.sub(r":(\d+/)?", "/", address).rstrip("/").removesuffix(".git").rstrip("/")
