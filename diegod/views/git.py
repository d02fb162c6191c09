"""Describes an app's Git connection, its deployments and its previews."""

from collections.abc import Iterator
from typing import Any

from diegod.deploy.git.host_keys import fingerprint
from diegod.models.git import branches
from diegod.models.quantities import age
from diegod.specs.json_form import json_form
from diegod.v1.app_pb2 import Release
from diegod.v1.git_pb2 import GitBranch, GitConnection, GitDeployment, GitReply
from diegod.views.records import since
from diegod.views.tables import Column, RecordView


def connection_fields(reply: GitReply, now: float) -> Iterator[tuple[str, str]]:
    connection = reply.connection
    yield "repository", connection.remote.url
    yield "branch", connection.source.branch or "(the default branch)"
    yield "directory", connection.source.path
    yield "connected by", connection.connected_by.name
    yield "deploy key", connection.public_key
    yield from (("host key", fingerprint(each)) for each in connection.remote.host_keys)
    yield "polled", f"{since(reply.polled_at, now)} ago" if reply.HasField("polled_at") else ""
    yield "problem", reply.obstacle or reply.poll_error or reply.preview_obstacle
    if connection.HasField("statuses"):
        yield "statuses", f"not posted: {reply.status_error}" if reply.status_error else "on"
    if branches.is_due(connection.branch):
        yield "waiting", f"commit {connection.branch.head[:7]}"
    if previews := connection.previews.patterns:
        yield "previews", f"{' '.join(previews)} in domain {connection.previews.domain}"
        yield "access", reply.preview_access


def state_text(deployment: GitDeployment) -> str:
    return GitDeployment.State.Name(deployment.state)


def live_deployment(branch: GitBranch, current: Release) -> GitDeployment | None:
    """Return the deployment whose commit serves, also after a rollback or a change of settings."""
    same = (each for each in branch.deployments if each.commit.id == current.commit.id)
    # The cluster can finish the rollout of a deployment that has lost its task.
    return min(same, key=lambda each: each.state != GitDeployment.DEPLOYED, default=None)


def deployment_view(now: float, live: GitDeployment | None = None) -> RecordView[GitDeployment]:
    return RecordView(
        columns=[
            Column("COMMIT", lambda row: row.commit.id[:7]),
            Column("STATE", state_text),
            Column("LIVE", lambda row: "yes" if row == live else ""),
            Column("RELEASE", lambda row: str(row.result.release or "")),
            Column("AGE", lambda row: since(row.started_at, now)),
            Column("TASK", lambda row: row.task_guid),
            Column("AUTHOR", lambda row: row.commit.author),
            Column("SUBJECT", _subject),
        ],
        name=lambda row: row.commit.id,
        form=lambda row: {**json_form(row), "is_live": row == live},
        nothing="no deployments",
    )


def _subject(row: GitDeployment) -> str:
    return ": ".join(filter(None, (row.commit.subject, row.result.failure_reason)))


def listed_previews(connection: GitConnection) -> list[GitBranch]:
    return [x for x in connection.preview_branches if x.deployments or branches.is_due(x)]


def preview_state(branch: GitBranch) -> str:
    if branch.HasField("removing_since"):
        return "REMOVING"
    running = branches.running_deployment(branch)
    last = running or (None if branches.is_due(branch) else branches.last_attempt(branch))
    return state_text(last) if last else "WAITING"


def preview_url(branch: GitBranch) -> str:
    return next((url for each in branch.deployments for url in each.result.urls), "")


def preview_view(connection: GitConnection, now: float) -> RecordView[GitBranch]:
    def expiry(row: GitBranch) -> str:
        if not row.deployments or row.HasField("removing_since"):
            return ""
        return f"in {age(max(0, branches.preview_expiry_s(connection, row) - now))}"

    def failure(row: GitBranch) -> str:
        return (branches.last_attempt(row) or GitDeployment()).result.failure_reason

    def form(row: GitBranch) -> dict[str, Any]:
        return {**json_form(row), "state": preview_state(row), "url": preview_url(row)}

    return RecordView(
        columns=[
            Column("BRANCH", lambda row: row.name),
            Column("APP", lambda row: row.app),
            Column("STATE", preview_state),
            Column("COMMIT", lambda row: row.head[:7]),
            Column("EXPIRES", expiry),
            Column("TASK", lambda row: "".join(x.task_guid for x in row.deployments[:1])),
            Column("URL", preview_url),
            Column("NOTE", failure, wide=True, needed_by=lambda row: bool(failure(row))),
        ],
        name=lambda row: row.app,
        form=form,
        nothing="no previews",
    )
