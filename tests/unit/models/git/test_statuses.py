"""Which status each commit gets, and the requests that post it."""

import json
from copy import deepcopy

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.models import limits
from diegod.models.git import branches
from diegod.models.git.status_api import status_post, status_problems
from diegod.models.git.statuses import UNFINISHED, queue_statuses
from diegod.v1.git_pb2 import GitCommitStatus, GitConnection, GitPoll, GitRemote, GitStatusSettings

GITEA, GITHUB, GITLAB = "0a" * 20, "github_pat_1", "glpat-1"
STEPS = ("main", "fix", "delete", "post", "RUNNING", "DEPLOYED", "SUPERSEDED", "UNCHANGED")


class Repository:
    def __init__(self):
        previews = {"domain": "previews", "patterns": ["*"], "expires_in_ms": 10**9}
        self.connection = GitConnection(
            domain="shop",
            branch={"domain": "shop"},
            previews=previews,
            epoch=1,
            statuses={"token": "t"},
        )
        self.heads, self.posted = {}, {}

    def change(self, step):
        before = deepcopy(self.connection)
        step(self.connection)
        queue_statuses(before, self.connection)
        posted = deepcopy(self.connection)
        del posted.unposted_statuses[:]
        queue_statuses(self.connection, posted)
        assert not posted.unposted_statuses  # posting them causes no further status

    def push(self, branch, commit):
        self.heads = {k: v for k, v in (self.heads | {branch: commit}).items() if v}
        self.change(lambda x: branches.observe(x, GitPoll(branch="main", heads=self.heads), 1, 1))

    def advance(self, result="RUNNING"):
        """Finish each deployment, and start the next. A killed task has the result RUNNING."""

        def step(connection):
            for branch in branches.all_branches(connection):
                branches.finish_deployment(branch, "killed", 1)
                if branches.is_due(branch):
                    branches.start_deployment(connection, branch, "task", 1)

        def report(connection):
            for each in filter(
                None, map(branches.running_deployment, branches.all_branches(connection))
            ):
                each.result.state = result
                each.result.urls[:] = ["https://shop.example"] * (result == "DEPLOYED")

        self.change(report)
        self.change(step)

    def post(self):
        queue = self.connection.unposted_statuses
        self.posted |= {each.commit: deepcopy(each) for each in queue}
        del queue[:]
        return {k: GitCommitStatus.State.Name(v.state) for k, v in self.posted.items()}


def test_killed_skipped_superseded_and_unchanged_commits_get_a_final_status():
    repository = Repository()
    results = {
        "a": "DEPLOYED",
        "b": "UNCHANGED",
        "c": "SUPERSEDED",
        "e": "RUNNING",
        "f": "UNCHANGED",
    }
    for commit in "abcdef":
        repository.push("main", commit)
        assert repository.post()[commit] == "WAITING"
        if commit in results:
            repository.advance()
            assert repository.post()[commit] == "RUNNING"
            repository.advance(results[commit])
    assert repository.post() == {
        "a": "DEPLOYED",
        "b": "UNCHANGED",
        "c": "SKIPPED",
        "d": "SKIPPED",
        "e": "FAILED",
        "f": "FAILED",  # it has the same files as e
    }
    assert [k for k, v in repository.posted.items() if v.url] == ["a", "b"]


@given(st.lists(st.sampled_from(STEPS)))
def test_every_commit_ends_with_a_final_status(steps):
    repository, pushed = Repository(), set()
    for number, step in enumerate(["main", *steps]):
        if step in ("main", "fix"):
            pushed.add(str(number))
            repository.push(step, str(number))
        elif step == "delete":
            repository.push("fix", "")
        elif step == "post":
            repository.post()
        else:
            repository.advance(step)
    for _ in range(2):
        repository.advance("DEPLOYED")
    assert repository.post().keys() == pushed
    assert not [each for each in repository.posted.values() if each.state in UNFINISHED]


def test_a_deleted_or_skipped_branch_reports_no_failure_and_hides_no_success():
    repository = Repository()
    repository.push("main", "a")
    repository.push("merged", "b")
    repository.push("fix", "c")
    repository.advance()
    repository.push("merged", "")
    repository.advance("DEPLOYED")
    for commit in "cd":
        repository.push("later", commit)
    assert repository.post() == {"a": "DEPLOYED", "b": "SKIPPED", "c": "DEPLOYED", "d": "WAITING"}


def test_a_full_queue_drops_the_statuses_of_previews_first():
    repository = Repository()
    repository.push("main", "production")
    for number in range(limits.GIT_UNPOSTED_STATUSES_MAX + 5):
        repository.push("fix", str(number))
    queue = repository.connection.unposted_statuses
    assert (len(queue), queue[0].commit) == (limits.GIT_UNPOSTED_STATUSES_MAX, "production")


@pytest.mark.parametrize(
    ("url", "token", "server", "expected"),
    [
        ("git@github.com:team/shop.git", GITEA, "", "api.github.com/repos/team/shop"),
        ("ssh://git@ssh.github.com:443/team/shop", GITHUB, "", "api.github.com/repos/team/shop"),
        ("git@acme.ghe.com:team/shop.git", GITHUB, "", "api.acme.ghe.com/repos/team/shop"),
        ("https://me@git.example/team/shop/", GITHUB, "", "git.example/api/v3/repos/team/shop"),
        ("git@gitlab.com:a/b/shop.git", GITLAB, "", "gitlab.com/api/v4/projects/a%2Fb%2Fshop"),
        (
            "https://git.example:8443/a/shop",
            "own-prefix",
            "",
            "git.example:8443/api/v4/projects/a%2Fshop",
        ),
        (
            "ssh://git@git.example:2222/a/shop",
            GITEA,
            "https://git.example:3000",
            "git.example:3000/api/v1/repos/a/shop",
        ),
        (
            "https://git.example/git/a/shop.git",
            GITEA,
            "https://git.example/git",
            "git.example/git/api/v1/repos/a/shop",
        ),
        (
            "git@git.example:git/shop.git",
            GITEA,
            "https://git.example/git",
            "git.example/git/api/v1/repos/git/shop",
        ),
    ],
)
def test_a_status_goes_to_the_api_of_the_connected_server(url, token, server, expected):
    connection = GitConnection(remote={"url": url}, statuses={"token": token, "server_url": server})
    assert not [*status_problems(connection.statuses, connection.remote)]
    post = status_post(connection, GitCommitStatus(commit="abc"), "")
    assert (post.url, dict(post.headers)) == (
        f"https://{expected}/statuses/abc",
        {"Authorization": f"Bearer {token}"},
    )


@pytest.mark.parametrize(
    ("token", "states", "keys"),
    [  # from the descriptions of the APIs
        (GITHUB, "error failure pending success", "state context description target_url"),
        (
            GITLAB,
            "pending running success failed canceled skipped",
            "state context description target_url ref",
        ),
        (GITEA, "pending success error failure warning", "state context description target_url"),
    ],
)
def test_each_state_is_one_of_the_providers(token, states, keys):
    connection = GitConnection(
        domain="team", app="shop", remote={"url": "git@git.example:a/b"}, statuses={"token": token}
    )
    for state in GitCommitStatus.State.values():
        status = GitCommitStatus(state=state, branch="fix", is_preview=True)
        body = json.loads(status_post(connection, status, "dash.example").body)
        assert (body["state"] in states.split(), [*body]) == (True, keys.split())
        assert body["context"] == "diegod/team/shop/preview"
        assert body["target_url"] == "https://dash.example/#/app/team/shop"


@pytest.mark.parametrize(
    "settings",
    [
        {"token": "reads"},
        {"token": "a\r\nHost: b"},
        {"server_url": "http://git.example"},
        {"server_url": "https://other.example"},
        {"server_url": "https://git.example@other.example"},
        {"server_url": "https://git.example.other.example"},
    ],
)
def test_the_token_goes_to_no_other_server_and_no_deployment(settings):
    remote = GitRemote(url="https://git.example/a/b", token="reads")
    assert len([*status_problems(GitStatusSettings(**settings), remote)]) == 1
