"""Builds the rows of an app's Git connection, without its secrets and variables. Pure."""

from collections.abc import Mapping
from typing import Any

from diegod.models.timestamps import seconds
from diegod.v1.app_pb2 import GitCommit
from diegod.v1.git_pb2 import GitDeployment, GitReply
from diegod.views.git import connection_fields, listed_previews, preview_view, state_text

_FIELDS = (
    "repository",
    "branch",
    "directory",
    "polled",
    "problem",
    "waiting",
    "previews",
    "access",
)


def connection_row(reply: GitReply, now: float) -> Mapping[str, Any]:
    connection = reply.connection
    columns = preview_view(connection, now).columns
    return {
        "fields": {name: text for name, text in connection_fields(reply, now) if name in _FIELDS},
        "deployments": [*map(_deployment_row, connection.branch.deployments)],
        "previews": [
            {column.title.lower(): column.text(each) for column in columns}
            for each in listed_previews(connection)
        ],
    }


def commit_row(commit: GitCommit) -> Mapping[str, str]:
    return {"id": commit.id, "subject": commit.subject, "author": commit.author}


def _deployment_row(deployment: GitDeployment) -> Mapping[str, Any]:
    return {
        "number": deployment.number,
        "commit": commit_row(deployment.commit),
        "state": state_text(deployment),
        "release": deployment.result.release,
        "started": seconds(deployment.started_at),
        "failure": deployment.result.failure_reason,
        "task": deployment.task_guid,
    }
