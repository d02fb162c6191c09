"""Checks out the newest commit of a branch, with its submodules and its LFS files."""

import asyncio
import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from diegod.git_runner.git import Git, GitError, git_for
from diegod.models.hints.invisible_characters import in_one_line
from diegod.v1.app_pb2 import GitCommit
from diegod.v1.git_pb2 import GitJob

_TIMEOUT_S = 1200.0
_RETRY_S = 3.0
#: The limits of Linux.
_LINK_HOPS_MAX, _PATH_BYTES_MAX = 40, 4096


async def check_out(job: GitJob, directory: Path) -> GitCommit:
    """Check out the branch. Raises GitError.

    No files are written if the commit is not the job's, or changes nothing. The second attempt
    covers a short outage, and servers that send no object by its hash.
    """
    with suppress(GitError), git_for(job.remote) as git:
        return await asyncio.to_thread(_attempt, git, job, directory, is_partial=True)
    shutil.rmtree(directory)
    await asyncio.sleep(_RETRY_S)
    with git_for(job.remote) as git:
        return await asyncio.to_thread(_attempt, git, job, directory, is_partial=False)


def _attempt(git: Git, job: GitJob, directory: Path, *, is_partial: bool) -> GitCommit:
    def run(*arguments: str) -> str:
        return git.run(
            "--literal-pathspecs", "-C", str(directory), *arguments, timeout_s=_TIMEOUT_S
        )

    path = job.source.path
    directory.mkdir()
    run("init", "-q", f"--object-format={'sha1' if len(job.commit) == 40 else 'sha256'}")
    run("remote", "add", "origin", job.remote.url)
    partial = ["--filter=blob:none"] if path and is_partial else []
    run(
        "fetch",
        "-q",
        "--depth=1",
        "--no-tags",
        *partial,
        "origin",
        f"refs/heads/{job.source.branch}",
    )
    commit_id, tree, author, subject = (
        in_one_line(each, 100)
        for each in run("log", "-1", "--format=%H%n%T%n%an%n%s", "FETCH_HEAD").split("\n", 3)
    )
    if path:
        if not (entry := run("ls-tree", "-d", commit_id, "--", path).split()):
            raise GitError(f"the commit has no directory {path}")
        tree = entry[2]
    if commit_id == job.commit and tree != job.unchanged_tree:
        if path:
            run("sparse-checkout", "set", "--cone", "--skip-checks", "--", path)
        run("checkout", "-q", "--detach", commit_id)
        if (directory / ".gitmodules").exists():
            depth = ["--depth=1"] if is_partial else []
            run("submodule", "-q", "update", "--init", "--recursive", *depth, "--", path or ".")
    return GitCommit(id=commit_id, subject=subject, author=author, tree=tree)


def remove_escaping_links(directory: Path) -> list[str]:
    """Remove the links to this container's files, which include its credential. Return them.

    A link to a missing path remains, because the app's own container may have that path.
    """
    links = sorted(_escaping_links(directory.resolve()))
    for each in links:
        (directory / each).unlink()
    return links


def _escaping_links(top: Path) -> Iterator[str]:
    for parent, directories, files in os.walk(top):
        for link in filter(Path.is_symlink, (Path(parent, x) for x in (*directories, *files))):
            target = _fixed_target(link)
            if target is None or (os.path.exists(link) and not target.is_relative_to(top)):
                yield str(link.relative_to(top))


def _fixed_target(link: Path) -> Path | None:
    """Resolve a link. Return None if its target can change, or is too long to check.

    The links in /proc depend on the reader's working directory and open files. `realpath` does not
    report that it has passed one, and treats a path that is too long as a regular file.
    """
    path, remaining, hops = link.parent, [link.name], 0
    while remaining and hops <= _LINK_HOPS_MAX:
        part = remaining.pop()
        path = path.parent if part == ".." else path / part.replace("//", "/")
        if path.is_relative_to("/proc") or len(bytes(path)) >= _PATH_BYTES_MAX:
            return None
        if os.path.islink(path):
            remaining += reversed(path.readlink().parts)
            path, hops = path.parent, hops + 1
    return path
