"""Checks out submodules, also those that name the connected server with the other protocol."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from diegod.git_runner.git import GitError
from diegod.models.git.remotes import git_server, repository_path


def update_submodules(run: Callable[..., str], url: str, top: Path, *arguments: str) -> None:
    """`run` runs Git in the checkout `top` of the repository at `url`. Raises GitError.

    The URLs are first tried as they are written, because a public submodule needs no credentials.
    Each attempt can reveal the submodules of one more level.
    """
    rewrites: list[str] = []
    while (top / ".gitmodules").exists():
        try:
            run(*rewrites, "submodule", "-q", "update", "--init", "--recursive", *arguments)
        except GitError:
            settings = sorted({*_rewrites(run, url, top)})
            if len(settings) <= len(rewrites) // 2:
                raise
            rewrites = [word for each in settings for word in ("-c", each)]
        else:
            return


def _rewrites(run: Callable[..., str], url: str, top: Path) -> Iterator[str]:
    """Yield the settings that give the URLs of the connected host the connection's protocol."""
    own = git_server(url)
    for file in (each for each in top.rglob(".gitmodules") if not each.is_symlink()):
        with suppress(GitError):
            listed = run("config", "-z", "-f", str(file), "--get-regexp", r"^submodule\..*\.url$")
            for other in (each.rpartition("\n")[2] for each in listed.split("\0")):
                with suppress(ValueError):  # such as a relative URL
                    server = git_server(other)
                    if server.host == own.host and server.is_ssh != own.is_ssh:
                        yield f"url.{_origin(url)}.insteadOf={_origin(other)}"


def _origin(url: str) -> str:
    return url.rstrip("/").removesuffix(repository_path(url))
