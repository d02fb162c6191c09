"""Decides which commits are deployed, and when a preview is removed.

The functions change a connection in place. The BBS leader stores the result if the record has not
changed meanwhile, so these rules are not part of the cluster format.
"""

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from hashlib import sha256

from diegod.models import limits
from diegod.models.definitions.repeated_fields import remove_where
from diegod.v1.git_pb2 import (
    GitBranch,
    GitConnection,
    GitDeployment,
    GitPoll,
    GitRequest,
    GitResult,
)

#: The name of the LRP that polls a domain's repositories. Deployments run in its image.
POLLER = "git_poller"
#: The guid of a deployment's task is this prefix and the ID of its credential.
TASK_PREFIX = "git-"
_PREVIEW_DEPLOYMENTS_KEPT = 3
_WITHOUT_EFFECT = (GitDeployment.SUPERSEDED, GitDeployment.UNCHANGED)
_RESTORED = "it may have been tried before the cluster was restored"


def all_branches(connection: GitConnection) -> list[GitBranch]:
    return [connection.branch, *connection.preview_branches]


def is_preview(connection: GitConnection, branch: GitBranch) -> bool:
    return branch.domain != connection.domain


def find_branch(connection: GitConnection, name: str) -> GitBranch | None:
    """An empty name means the app's own branch."""
    return next((each for each in all_branches(connection) if name in ("", each.name)), None)


def matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, each) for each in patterns)


def preview_name(domain: str, branch: str) -> str:
    """Return a DNS label. Its hash distinguishes `feature/a` from `feature-a`."""
    label = re.sub("[^a-z0-9]+", "-", branch.lower())[:24].strip("-") or "branch"
    return f"{label}-{sha256(f'{domain} {branch}'.encode()).hexdigest()[:6]}"


def running_deployment(branch: GitBranch) -> GitDeployment | None:
    return next((x for x in branch.deployments if x.state == GitDeployment.RUNNING), None)


def last_attempt(branch: GitBranch) -> GitDeployment | None:
    """Return the last deployment that has succeeded, has failed or is held."""
    skipped = (GitDeployment.RUNNING, *_WITHOUT_EFFECT)
    return next((each for each in branch.deployments if each.state not in skipped), None)


def is_due(branch: GitBranch) -> bool:
    """Whether the branch has a commit that waits for its deployment."""
    return bool(branch.head) and (branch.head != branch.tried or branch.HasField("request"))


def has_preview_capacity(connection: GitConnection, branch: GitBranch) -> bool:
    count = sum(bool(each.deployments) for each in connection.preview_branches)
    return bool(branch.deployments) or count < limits.GIT_PREVIEWS_MAX


def next_preview(connection: GitConnection) -> GitBranch | None:
    """An app deploys one preview at a time, first the one whose last deployment is the oldest."""
    if any(map(running_deployment, connection.preview_branches)):
        return None
    due = (x for x in connection.preview_branches if is_due(x) and not x.HasField("removing_since"))
    return min(
        (each for each in due if has_preview_capacity(connection, each)),
        key=lambda each: each.deployments[0].number if each.deployments else 0,
        default=None,
    )


def preview_expiry_s(connection: GitConnection, branch: GitBranch) -> float:
    return branch.deployments[0].started_at.seconds + connection.previews.expires_in_ms / 1000


def observe(connection: GitConnection, poll: GitPoll, epoch: int, now: float) -> None:
    """Apply a successful poll. Previews expire only here, so an outage deletes none."""
    own = connection.branch
    own.name = connection.source.branch = poll.branch
    own.head = poll.heads[poll.branch]
    if connection.epoch != epoch:
        finish_deployment(own, "the cluster was restored", now)
        if is_due(own):
            _hold(connection, own, _RESTORED, now)
    connection.epoch = epoch
    if not has_too_many_branches(poll):
        _observe_previews(connection, poll, now)
    for each in connection.preview_branches:
        is_idle = each.deployments and not (is_due(each) or running_deployment(each))
        if is_idle and now >= preview_expiry_s(connection, each):
            remove_preview(each, "", now)
    forget_removed(connection)


def has_too_many_branches(poll: GitPoll) -> bool:
    """Whether the list of the previews' branches is incomplete."""
    return len(poll.heads) > limits.GIT_BRANCHES_MAX + 1


def _observe_previews(connection: GitConnection, poll: GitPoll, now: float) -> None:
    domain, patterns = connection.previews.domain, connection.previews.patterns
    heads = {k: v for k, v in poll.heads.items() if k != poll.branch and matches(k, patterns)}
    new = sorted(heads.keys() - {each.name for each in connection.preview_branches})
    for name in new:
        added = connection.preview_branches.add(
            name=name, domain=domain, app=preview_name(domain, name)
        )
        if len(new) > limits.GIT_PREVIEWS_MAX:  # a backlog of old branches would take every place
            added.tried = heads[name]
    for each in connection.preview_branches:
        each.head = heads.get(each.name, "") if each.domain == domain else ""
        if not each.head:
            each.tried = ""
            remove_preview(each, "its branch was deleted", now)


def request_deployment(branch: GitBranch, request: GitRequest, by: str, known: int) -> None:
    """A request joins a deployment of the same commit, so that its release command runs once.

    `known` is the last deployment before the request. That one cannot get other options.
    """
    running, wanted = running_deployment(branch), branch.request
    if running and running.commit.id == branch.head and not running.result.state:
        if running.number > known:
            wanted = running.request
        elif not request.ByteSize():
            return
    wanted.CopyFrom(request)
    wanted.by = by


def start_deployment(
    connection: GitConnection, branch: GitBranch, task_guid: str, now: float
) -> bool:
    """Record a deployment of the branch's head. Return whether it needs its task."""
    same = (x for x in branch.deployments if x.commit.id == branch.head)
    earlier = next((each for each in same if each.state not in _WITHOUT_EFFECT), None)
    if earlier and earlier.state != GitDeployment.DEPLOYED and not branch.HasField("request"):
        _hold(connection, branch, f"deployment {earlier.number} did not deploy it either", now)
        return False
    _add_deployment(connection, branch, now).task_guid = task_guid
    return True


def finish_deployment(branch: GitBranch, failure_reason: str, now: float) -> None:
    """Finish the running deployment, if any. It fails unless its task has reported a result."""
    if (deployment := running_deployment(branch)) is None:
        return
    if deployment.result.state == GitDeployment.RUNNING:
        failure = GitResult(state=GitDeployment.FAILED, failure_reason=failure_reason)
        deployment.result.MergeFrom(failure)
    deployment.state, deployment.finished_at.seconds = deployment.result.state, int(now)
    deployment.ClearField("attached")
    if deployment.state == GitDeployment.SUPERSEDED:
        tried = (x.commit.id for x in branch.deployments if x.state != GitDeployment.SUPERSEDED)
        branch.head, branch.tried = "", next(tried, "")  # the next poll finds the newer commit
        if deployment.HasField("request"):
            branch.request.CopyFrom(deployment.request)


def remove_preview(branch: GitBranch, reason: str, now: float) -> None:
    finish_deployment(branch, reason, now)
    branch.ClearField("request")
    if branch.deployments and not branch.HasField("removing_since"):
        branch.removing_since.seconds = int(now)


def finish_removal(branch: GitBranch) -> None:
    """The branch retains its commit, so that only a newer one creates the preview again."""
    for name in ("deployments", "retained", "owned", "removing_since"):
        branch.ClearField(name)


def forget_removed(connection: GitConnection) -> None:
    remove_where(connection.preview_branches, lambda each: not (each.head or each.deployments))


def disable_previews(connection: GitConnection, now: float) -> None:
    connection.ClearField("previews")
    for each in connection.preview_branches:
        remove_preview(each, "previews were disabled", now)
        each.head = each.tried = ""
    forget_removed(connection)


def disconnect(connection: GitConnection, now: float) -> None:
    """The record remains without its secrets, until the previews are removed."""
    for name in ("remote", "source", "flags", "public_key", "webhook_secret", "branch"):
        connection.ClearField(name)
    connection.ClearField("statuses")
    disable_previews(connection, now)


def _hold(connection: GitConnection, branch: GitBranch, reason: str, now: float) -> None:
    deployment = _add_deployment(connection, branch, now)
    deployment.result.state, deployment.result.failure_reason = GitDeployment.HELD, reason
    finish_deployment(branch, "", now)


def _add_deployment(connection: GitConnection, branch: GitBranch, now: float) -> GitDeployment:
    connection.last_deployment += 1
    new = GitDeployment(number=connection.last_deployment)
    new.commit.id, new.started_at.seconds = branch.head, int(now)
    if branch.HasField("request"):
        new.request.CopyFrom(branch.request)
    branch.tried = branch.head
    branch.ClearField("request")
    # In a busy monorepo, these would displace every real deployment.
    remove_where(branch.deployments, lambda each: each.state in _WITHOUT_EFFECT)
    branch.deployments.insert(0, new)
    kept = _PREVIEW_DEPLOYMENTS_KEPT if is_preview(connection, branch) else limits.APP_RELEASES_KEPT
    del branch.deployments[kept:]
    return branch.deployments[0]
