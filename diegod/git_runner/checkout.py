"""Checks out the newest commit of a branch, with its submodules and its LFS files."""

import asyncio
import os
import shutil
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from hashlib import sha256
from pathlib import Path

from diegod.builders.workspace_files import NODE_FILE, PYTHON_FILE, ROOT_FILES
from diegod.git_runner.git import GitError, git_for
from diegod.git_runner.proxy import checkout_proxy
from diegod.git_runner.submodules import update_submodules
from diegod.models.git.remotes import git_server
from diegod.models.hints.invisible_characters import in_one_line
from diegod.v1.app_pb2 import GitCommit
from diegod.v1.git_pb2 import GitJob

_TIMEOUT_S = 1200.0
_RETRY_S = 3.0
#: The limits of Linux.
_LINK_HOPS_MAX, _PATH_BYTES_MAX = 40, 4096


class Checkout:
    """The methods raise GitError. Git's credentials exist as files only while one of them runs."""

    def __init__(self, job: GitJob, directory: Path) -> None:
        self.job, self.directory = job, directory
        self._is_partial = True

    async def start(self) -> GitCommit:
        """Check out the app's directory.

        No files are written if the commit is not the job's, or changes nothing. The second attempt
        covers a short outage, and servers that send no object by its hash.
        """
        with suppress(GitError):
            return await asyncio.to_thread(self._attempt)
        shutil.rmtree(self.directory)
        await asyncio.sleep(_RETRY_S)
        self._is_partial = False
        return await asyncio.to_thread(self._attempt)

    def tree_hash(self, path: str, omitted: Collection[str]) -> str:
        """Return a hash of the commit's directory `path`, without the directories in `omitted`."""
        prefixes = tuple(f"{each}/" for each in omitted)
        with self._git() as run:
            entries = run("ls-tree", "-rz", "HEAD", "--", path or ".").split("\0")
        kept = (each for each in entries if not each.partition("\t")[2].startswith(prefixes))
        return sha256("\0".join(kept).encode(errors="surrogateescape")).hexdigest()

    def widen(self, path: str) -> None:
        """Check out a directory above the app's."""
        with self._git() as run:
            run(
                "sparse-checkout", *(("set", "--skip-checks", "--", path) if path else ("disable",))
            )
            self._add_submodules(run, path)

    def _attempt(self) -> GitCommit:
        job, path = self.job, self.job.source.path
        self.directory.mkdir()
        with self._git() as run:
            run("init", "-q", f"--object-format={'sha1' if len(job.commit) == 40 else 'sha256'}")
            run("remote", "add", "origin", job.remote.url)
            blobs = ["--filter=blob:none"] if path and self._is_partial else []
            # After `app connect`, the default branch has no name until the next poll.
            head = f"refs/heads/{job.source.branch}" if job.source.branch else "HEAD"
            run("fetch", "-q", "--depth=1", "--no-tags", *blobs, "origin", head)
            commit = _fetched_commit(run, path)
            if commit.id == job.commit and commit.tree != job.unchanged_tree:
                if path:
                    run("sparse-checkout", "set", "--cone", "--skip-checks", "--", path)
                run("checkout", "-q", "--detach", commit.id)
                self._add_submodules(run, path)
                above = (self.directory / each for each in Path(path).parents)
                if any(os.path.lexists(x / name) for x in above for name in ROOT_FILES):
                    _add_project_files(run, is_partial=self._is_partial)
        return commit

    def _add_submodules(self, run: Callable[..., str], path: str) -> None:
        depth = ["--depth=1"] if self._is_partial else []
        update_submodules(run, self.job.remote.url, self.directory, *depth, "--", path or ".")

    @contextmanager
    def _git(self) -> Iterator[Callable[..., str]]:
        remote = self.job.remote
        guard = (
            checkout_proxy(git_server(remote.url).host) if self.job.preview_of else nullcontext()
        )
        with guard as proxy, git_for(remote, proxy.url if proxy else "") as git:
            options = ("--literal-pathspecs", "-C", str(self.directory))
            try:
                yield partial(git.run, *options, timeout_s=_TIMEOUT_S)
            except GitError as error:
                raise GitError(proxy.error if proxy and proxy.error else str(error)) from None


def _fetched_commit(run: Callable[..., str], path: str) -> GitCommit:
    commit_id, tree, author, subject = (
        in_one_line(each, 100)
        for each in run("log", "-1", "--format=%H%n%T%n%an%n%s", "FETCH_HEAD").split("\n", 3)
    )
    if path:
        if not (entry := run("ls-tree", "-d", commit_id, "--", path).split()):
            raise GitError(f"the commit has no directory {path}")
        tree = entry[2]
    return GitCommit(id=commit_id, subject=subject, author=author, tree=tree)


def _add_project_files(run: Callable[..., str], *, is_partial: bool) -> None:
    """Add the files that describe a workspace's members. Those of its root are checked out."""
    entries = (each.split(maxsplit=4) for each in run("ls-files", "-stz").split("\0") if each)
    missing = {
        path: blob
        for tag, _, blob, _, path in (each for each in entries if len(each) == 5)
        if tag == "S" and path.rpartition("/")[2] in (NODE_FILE, PYTHON_FILE)
    }
    if missing and is_partial:  # the checkout would open a connection for each file
        options = ("-c", "fetch.negotiationAlgorithm=noop")
        run(*options, "fetch", "-q", "--no-tags", "--filter=blob:none", "origin", *missing.values())
    if missing:
        run("checkout", "-q", "--ignore-skip-worktree-bits", "HEAD", "--", *missing)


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
