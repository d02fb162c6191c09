"""Merges an app's releases and its deployments from Git into one list. Pure."""

from collections.abc import Sequence
from math import inf
from typing import Any

from diegod.models.git.status_api import commit_url
from diegod.models.timestamps import seconds
from diegod.v1.app_pb2 import GitCommit, Release
from diegod.v1.git_pb2 import GitConnection, GitDeployment
from diegod.views.git import live_deployment, state_text

_Row = dict[str, Any]
_STATES = {
    Release.PENDING: "running",
    Release.CURRENT: "live",
    Release.SUPERSEDED: "deployed",
    Release.FAILED: "failed",
}


def deployment_rows(releases: Sequence[Release], connection: GitConnection) -> list[_Row]:
    """Return the rows, newest first. A deployment and its release share one."""
    current = next((each for each in releases if each.state == Release.CURRENT), Release())
    live = live_deployment(connection.branch, current)
    rows = {each.number: _of_release(each, connection) for each in releases}
    merged = []
    for each in connection.branch.deployments:
        row = _of_deployment(each, connection) | {"has_live_commit": each == live}
        if own := rows.pop(_release_number(each, releases), None):
            row["release"], row["created"] = own["release"], own["created"]
            row |= {"state": "live", "failure": ""} if own["state"] == "live" else {}
        merged.append(row)
    return sorted([*merged, *rows.values()], key=lambda row: row["created"], reverse=True)


def _release_number(deployment: GitDeployment, releases: Sequence[Release]) -> int:
    """Only the result of a successful deployment names its release."""
    start, end = deployment.started_at.seconds, deployment.finished_at.seconds or inf
    own = (
        each.number
        for each in releases
        if each.commit.id == deployment.commit.id and start <= each.created_at.seconds <= end
    )
    return deployment.result.release or next(own, 0)


def _of_release(release: Release, connection: GitConnection) -> _Row:
    return {
        "key": f"release {release.number}",
        "release": release.number,
        "state": _STATES.get(release.state, "unknown"),
        "created": seconds(release.created_at),
        "by": release.by.partition("/")[2],
        "description": release.description,
        "commit": _commit(release.commit, connection),
        "failure": release.failure_reason,
    }


def _of_deployment(deployment: GitDeployment, connection: GitConnection) -> _Row:
    return {
        "key": f"deployment {deployment.number}",
        "release": deployment.result.release,
        "state": state_text(deployment).lower(),
        "created": seconds(deployment.started_at),
        "by": deployment.request.by.partition("/")[2] or deployment.commit.author,
        "description": deployment.commit.subject,
        "commit": _commit(deployment.commit, connection),
        "failure": deployment.result.failure_reason,
        "task": deployment.task_guid,
    }


def _commit(commit: GitCommit, connection: GitConnection) -> _Row:
    url = commit_url(connection, commit.id)
    return {"id": commit.id, "subject": commit.subject, "author": commit.author, "url": url}
