"""Which commits are deployed, and when previews are removed."""

import pytest

from diegod.models import limits
from diegod.models.git import branches
from diegod.v1.git_pb2 import GitConnection, GitDeployment, GitPoll, GitRequest


@pytest.fixture
def connection():
    previews = {"domain": "previews", "patterns": ["*"], "expires_in_ms": 100_000}
    return GitConnection(domain="shop", branch={"domain": "shop"}, previews=previews, epoch=1)


def poll(connection, main="a", epoch=1, now=1, **heads):
    branches.observe(connection, GitPoll(branch="main", heads={"main": main, **heads}), epoch, now)


def run(connection, state=GitDeployment.DEPLOYED, branch=None):
    """Return whether a task has run."""
    branch = branch or connection.branch
    if not (branches.is_due(branch) and branches.start_deployment(connection, branch, "task", 1)):
        return False
    branch.deployments[0].result.state = state
    branches.finish_deployment(branch, "", 2)
    return True


def test_a_failed_commit_is_not_repeated_when_a_force_push_returns_to_it(connection):
    ran = []
    for commit in "abbab":
        poll(connection, commit)
        ran.append(run(connection, "FAILED" if commit == "b" else "DEPLOYED"))
    assert ran == [True, True, False, True, False]
    assert branches.last_attempt(connection.branch).state == GitDeployment.HELD
    branches.request_deployment(connection.branch, GitRequest(), "user/ann", 9)
    assert run(connection)


def test_a_commit_that_was_replaced_before_its_checkout_does_not_undo_a_rollback(connection):
    poll(connection, "a")
    run(connection)
    poll(connection, "b")
    run(connection, "SUPERSEDED")
    poll(connection, "a")
    assert not run(connection)
    poll(connection, "b")
    assert run(connection)


def test_a_restore_holds_the_unknown_commit_and_deploys_the_next(connection):
    poll(connection, "a")
    run(connection)
    poll(connection, "b", epoch=2)
    assert not run(connection)
    assert connection.branch.deployments[0].state == GitDeployment.HELD
    poll(connection, "c", epoch=2)
    assert run(connection)


def test_a_request_joins_the_running_deployment_unless_it_has_options(connection):
    poll(connection)
    branches.start_deployment(connection, connection.branch, "task", 1)
    branches.request_deployment(connection.branch, GitRequest(), "user/ann", 1)
    assert not branches.is_due(connection.branch)
    branches.request_deployment(connection.branch, GitRequest(no_cache=True), "user/ann", 1)
    assert branches.is_due(connection.branch)


def test_commits_in_other_directories_do_not_hide_a_failure(connection):
    for number in range(50):
        poll(connection, str(number))
        run(connection, "UNCHANGED" if number else "FAILED")
    assert branches.last_attempt(connection.branch).commit.id == "0"


def test_a_branch_that_returns_during_its_removal_gets_a_new_preview_afterwards(connection):
    poll(connection, draft="x")
    run(connection, branch=branches.next_preview(connection))
    poll(connection)
    poll(connection, draft="x")
    assert branches.next_preview(connection) is None
    branches.finish_removal(connection.preview_branches[0])
    assert branches.next_preview(connection).name == "draft"


def test_old_branches_wait_for_a_commit_and_the_number_of_previews_is_limited(connection):
    names = [f"b{number}" for number in range(limits.GIT_PREVIEWS_MAX + 1)]
    poll(connection, **dict.fromkeys(names, "x"))
    assert branches.next_preview(connection) is None
    poll(connection, **dict.fromkeys(names, "y"))
    while branch := branches.next_preview(connection):
        run(connection, branch=branch)
    assert connection.last_deployment == limits.GIT_PREVIEWS_MAX


def test_preview_names_are_distinct_dns_labels():
    given = ["feature/a", "feature-a", "Feature/A", "修正", "修复", "x" * 99, "x" * 100, "_1"]
    names = {branches.preview_name("previews", each) for each in given}
    assert len(names) == len(given)
    assert all(len(x) < 32 and x[0].isalnum() and x.isascii() for x in names)
