"""The requests that post a commit's status to GitHub, GitLab or Gitea, and its web page."""

import json
import re
from collections.abc import Iterator

from diegod.models.errors import Problem
from diegod.models.git.remotes import COMMIT_ID, git_server, repository_path
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.git_pb2 import GitCommitStatus, GitConnection, GitPost, GitRemote, GitStatusSettings

_GITHUB, _GITLAB, _GITEA = range(3)
#: A status can be public, so its text is fixed. The states are GitHub's, GitLab's and Gitea's.
#: GitLab cannot skip a status that is `running`, and `canceled` fails the commit's pipeline.
_STATES = {
    GitCommitStatus.WAITING: ("Waiting for its deployment", ("pending", "pending", "pending")),
    GitCommitStatus.RUNNING: ("Deploying", ("pending", "pending", "pending")),
    GitCommitStatus.DEPLOYED: ("Deployed", ("success", "success", "success")),
    GitCommitStatus.UNCHANGED: ("The app has not changed", ("success", "success", "success")),
    GitCommitStatus.FAILED: ("The deployment failed", ("failure", "failed", "failure")),
    GitCommitStatus.HELD: ("Not deployed: it may have been tried", ("error", "canceled", "error")),
    GitCommitStatus.SKIPPED: ("Skipped: the branch has changed", ("error", "skipped", "warning")),
}
#: Both providers also serve SSH on port 443, under these names.
_WEB_HOSTS = {"ssh.github.com": "github.com", "altssh.gitlab.com": "gitlab.com"}
_SERVER_URL = re.compile(r"https://([\w.-]+|\[[\da-f:]+\])(:\d{1,5})?(/[\w~.-]+)*", re.ASCII)


def status_problems(settings: GitStatusSettings, remote: GitRemote) -> Iterator[Problem]:
    """`remote` must be valid."""
    if not re.fullmatch(r"[!-~]{0,1000}", settings.token):
        yield Problem("statuses.token", "must be one word of at most 1,000 ASCII characters")
    if settings.token and settings.token == remote.token:
        why = "must differ from the token that reads the repository, which deployments receive"
        yield Problem("statuses.token", why)
    found, host = _SERVER_URL.fullmatch(settings.server_url), _web_host(remote)
    if settings.server_url and not (found and found[1].lower() == host):
        why = f"must be on the repository's server: https://{host}[:PORT][/PATH]"
        yield Problem("statuses.server_url", why)


def status_post(
    connection: GitConnection,
    status: GitCommitStatus,
    dashboard_host: str,
    *,
    can_skip: bool = True,
) -> GitPost:
    """`can_skip` is False for a GitLab that has rejected the state `skipped`, as old ones do."""
    token, host = connection.statuses.token, _web_host(connection.remote)
    base, path = _location(connection)
    provider = _provider(host, token)
    description, states = _STATES[status.state]
    page = f"https://{dashboard_host}/#/app/{connection.domain}/{connection.app}"
    domain = [connection.domain] * (connection.domain != DEFAULT_DOMAIN)
    body = {
        "state": "canceled" if states[provider] == "skipped" and not can_skip else states[provider],
        "context": "/".join(["diegod", *domain, connection.app, *["preview"] * status.is_preview]),
        "description": description,
        "target_url": status.url or (dashboard_host and page),
        "ref": status.branch if provider == _GITLAB else "",
    }
    if provider == _GITLAB:
        repository = f"{base}/api/v4/projects/{path.replace('/', '%2F')}"
    elif host == "github.com" or host.endswith(".ghe.com"):
        api_host = f"api.{host}"
        repository = f"https://{api_host}/repos/{path}"
    else:
        repository = f"{base}/api/{'v3' if provider == _GITHUB else 'v1'}/repos/{path}"
    return GitPost(
        url=f"{repository}/statuses/{status.commit}",
        headers={"Authorization": f"Bearer {token}"},
        body=json.dumps({key: value for key, value in body.items() if value}),
        ca_pem=connection.remote.ca_pem,
    )


def commit_url(connection: GitConnection, commit: str) -> str:
    """Return the address of a commit's web page, or "" if the ID or the repository is unknown."""
    try:
        base, path = _location(connection)
    except ValueError:
        return ""
    pages = "commits" if _web_host(connection.remote) == "bitbucket.org" else "commit"
    return f"{base}/{path}/{pages}/{commit}" if COMMIT_ID.fullmatch(commit) else ""


def _provider(host: str, token: str) -> int:
    """GitLab's administrators can change the prefix of its tokens, so it is the default."""
    if host == "github.com" or re.match("gh[a-z]_|github_pat_", token):
        return _GITHUB
    return _GITEA if re.fullmatch("[0-9a-f]{40}", token) else _GITLAB


def _web_host(remote: GitRemote) -> str:
    host = git_server(remote.url).host
    return _WEB_HOSTS.get(host, host)


def _location(connection: GitConnection) -> tuple[str, str]:
    """Return the server's web address, and the repository's path below that."""
    remote, server = connection.remote, git_server(connection.remote.url)
    port = "" if server.is_ssh or server.port == 443 else f":{server.port}"
    base = connection.statuses.server_url or f"https://{_web_host(remote)}{port}"
    prefix = "" if server.is_ssh else f"{repository_path(base)}/"
    return base, repository_path(remote.url).removesuffix(".git").removeprefix(prefix)
