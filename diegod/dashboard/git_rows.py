"""Builds the rows of an app's Git connection, without its secrets and variables. Pure."""

from collections.abc import Mapping
from typing import Any

from diegod.models.git.branches import last_attempt
from diegod.v1.git_pb2 import GitBranch, GitDeployment, GitReply
from diegod.views.git import connection_fields, listed_previews, preview_view

_FIELDS = (
    "repository",
    "branch",
    "directory",
    "polled",
    "problem",
    "waiting",
    "previews",
    "access",
    "deploy key",
)


def connection_row(reply: GitReply, live_commit: str, now: float) -> Mapping[str, Any]:
    connection, branch = reply.connection, reply.connection.branch
    columns = preview_view(connection, now).columns
    return {
        "fields": {name: text for name, text in connection_fields(reply, now) if name in _FIELDS},
        "needs_key": bool(connection.public_key and not (reply.is_readable or branch.deployments)),
        "failure": _failure(branch, live_commit),
        "task": next((each.task_guid for each in branch.deployments if each.task_guid), ""),
        "previews": [
            {column.title.lower(): column.text(each) for column in columns}
            | {"key": f"{each.domain}/{each.app}"}
            for each in listed_previews(connection)
        ],
    }


def _failure(branch: GitBranch, live_commit: str) -> str:
    """Return why the newest commit is not deployed. A rollout can outlast its task."""
    last = last_attempt(branch)
    if last is None or last.state == GitDeployment.DEPLOYED or last.commit.id == live_commit:
        return ""
    return f"commit {last.commit.id[:7]}: {last.result.failure_reason}"
