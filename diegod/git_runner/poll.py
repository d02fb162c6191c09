"""The poller's program: lists branches, and posts statuses. Both standard streams have GitPolls."""

import sys
from concurrent.futures import ThreadPoolExecutor

from diegod.git_runner.git import GitError, git_for
from diegod.models import limits
from diegod.models.git.branches import matches
from diegod.models.git.remotes import is_branch_name
from diegod.v1.git_pb2 import GitPoll, GitPolls

_TIMEOUT_S = 15.0
_CONCURRENT = 4
_HEADS = "refs/heads/"


def poll(query: GitPoll) -> GitPoll:
    """List a repository's branches. Pull requests from forks have other refs, and are omitted."""
    option = "--heads" if query.branch else "--symref"
    try:
        with git_for(query.remote) as git:
            output = git.run("ls-remote", option, "--", query.remote.url, timeout_s=_TIMEOUT_S)
    except GitError as error:
        return GitPoll(error=str(error)[-400:])
    return listed_heads(query, output)


def listed_heads(query: GitPoll, output: str) -> GitPoll:
    result = GitPoll(branch=query.branch)
    for value, _, ref in (line.partition("\t") for line in output.split("\n")):
        name = ref.removeprefix(_HEADS)
        if value.startswith("ref: "):
            if ref == "HEAD" and not query.branch:
                result.branch = value.removeprefix(f"ref: {_HEADS}")
        elif name != ref and is_branch_name(name):
            has_space = len(result.heads) <= limits.GIT_BRANCHES_MAX + 1  # one more is an error
            if name == result.branch or (has_space and matches(name, query.patterns)):
                result.heads[name] = value
    return result


def main() -> None:
    given = GitPolls.FromString(sys.stdin.buffer.read())
    with ThreadPoolExecutor(_CONCURRENT) as threads:
        results = GitPolls(polls=threads.map(poll, given.polls))
    if given.posts:
        from diegod.git_runner.post import post_all  # a poll does not need its memory

        results.posts.extend(post_all(given.posts))
    sys.stdout.buffer.write(results.SerializeToString())


if __name__ == "__main__":
    main()
