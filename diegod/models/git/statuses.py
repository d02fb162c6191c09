"""Decides which status each commit has, and records the changes until they are posted.

The statuses follow from the connection alone, so a commit also gets its final status if its task
is killed, or if it never gets a task.
"""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.git.branches import all_branches, is_due, is_preview
from diegod.v1.git_pb2 import GitBranch, GitCommitStatus, GitConnection, GitDeployment

UNFINISHED = (GitCommitStatus.WAITING, GitCommitStatus.RUNNING)
_RESULTS = (GitCommitStatus.DEPLOYED, GitCommitStatus.UNCHANGED, GitCommitStatus.FAILED)
_STATES = {
    GitDeployment.RUNNING: GitCommitStatus.RUNNING,
    GitDeployment.DEPLOYED: GitCommitStatus.DEPLOYED,
    GitDeployment.FAILED: GitCommitStatus.FAILED,
    GitDeployment.SUPERSEDED: GitCommitStatus.SKIPPED,
    GitDeployment.HELD: GitCommitStatus.HELD,
}


def queue_statuses(before: GitConnection, after: GitConnection) -> None:
    """Add each status that a change of the connection has caused to `after`."""
    queue = after.unposted_statuses
    if not after.statuses.token:
        del queue[:]
        return
    is_same = before.statuses.token and before.remote.url == after.remote.url
    old, new = _statuses(before) if is_same else {}, _statuses(after)
    for key in old.keys() - new.keys():
        if old[key].state in UNFINISHED:
            new[key] = GitCommitStatus(
                state=GitCommitStatus.SKIPPED, is_preview=old[key].is_preview
            )
    # All previews post under one name, so a skipped branch must not hide the result of another.
    results = {k[1]: v for k, v in new.items() if v.is_preview and v.state in _RESULTS}
    changed = {key: new[key] for key in sorted(new) if new[key] != old.get(key)}
    for key, status in changed.items():
        if status.is_preview and status.state == GitCommitStatus.SKIPPED:
            changed[key] = results.get(key[1], status)
    remove_where(queue, lambda each: (each.branch, each.commit) in changed)
    for (branch, commit), status in changed.items():
        queue.add(branch=branch, commit=commit).MergeFrom(status)
    while len(queue) > limits.GIT_UNPOSTED_STATUSES_MAX:
        del queue[next((number for number, each in enumerate(queue) if each.is_preview), 0)]


def _statuses(connection: GitConnection) -> dict[tuple[str, str], GitCommitStatus]:
    """Return the statuses that can still change, by branch and commit."""
    found = {}
    for branch in all_branches(connection):
        for commit, status in _of_branch(branch):
            status.is_preview = is_preview(connection, branch)
            found[branch.name, commit] = status
    return found


def _of_branch(branch: GitBranch) -> Iterator[tuple[str, GitCommitStatus]]:
    """Yield the oldest status first. One change can finish a deployment and start the next."""
    running = ""
    for number in reversed(range(len(branch.deployments[:2]))):
        deployment = branch.deployments[number]
        commit, result = deployment.commit.id, deployment.result
        is_cancelled = 0 < branch.removing_since.seconds <= deployment.finished_at.seconds
        if is_cancelled and result.state == GitDeployment.FAILED:
            state = GitCommitStatus.SKIPPED
        elif result.state == GitDeployment.UNCHANGED:
            attempts = (x.result for x in branch.deployments[number:] if x.result.state in _STATES)
            result = next((x for x in attempts if x.state != GitDeployment.SUPERSEDED), result)
            is_live = result.state == GitDeployment.DEPLOYED
            state = GitCommitStatus.UNCHANGED if is_live else GitCommitStatus.FAILED
        else:
            state = _STATES[result.state]
        running = commit if state == GitCommitStatus.RUNNING else ""
        yield commit, GitCommitStatus(state=state, url="".join(result.urls[:1]))
    if is_due(branch) and branch.head != running:
        yield branch.head, GitCommitStatus(state=GitCommitStatus.WAITING)
