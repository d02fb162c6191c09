"""Every checkout of a project is recognized, and another project is not."""

import subprocess
from dataclasses import replace

import pytest

from diegod.deploy.apps.source_identity import git_output, source_identity


def other_project(pushed, pushing):
    return pushing.other_project(pushed.ids)


@pytest.fixture
def ids(tmp_path):
    """A function that runs a script, and returns the ids of a directory that it has created."""

    def after(script, directory):
        git = 'git() { command git -c user.name=a -c user.email=a@example.com "$@"; }; '
        project = (
            "project() { mkdir -p $1/web $1/api; git init -q $1; echo $1 | tee $1/api/a >$1/web/a;"
        )
        project += (
            " git -C $1 add .; git -C $1 commit -qm 1; git -C $1 commit -qm 2 --allow-empty; }; "
        )
        subprocess.run(["sh", "-ec", git + project + script], cwd=tmp_path, check=True)
        return source_identity(tmp_path / directory)

    return after


def test_clones_are_the_same_project(ids):
    first = ids("project blog", "blog/web")
    assert other_project(first, ids("git clone -q blog full", "full/web")) == ""
    assert other_project(first, ids("git clone -q --depth 1 file://$PWD/blog ci", "ci/web")) == ""
    laptop = ids("git -C blog remote add origin git@example.com:a/blog.git", "blog/web")
    url = "https://token:secret@example.com/a/blog"
    assert other_project(laptop, ids(f"git -C ci remote set-url origin {url}", "ci/web")) == ""


def test_another_repository_or_directory_is_another_project(ids):
    first = ids("project blog", "blog/web")
    assert other_project(first, ids("project a/blog", "a/blog/web")) == "blog/web"
    assert other_project(first, ids("", "blog/api")) == "blog/web"


def test_without_git_the_parent_directory_identifies_the_project(ids):
    first = ids("mkdir -p blog/web shop/web copy/blog/web", "blog/web")
    assert other_project(first, ids("", "copy/blog/web")) == ""
    assert other_project(first, ids("", "shop/web")) == "blog/web"
    assert first.other_project([]) == ""  # a release of an earlier version


def test_two_repositories_at_one_path_are_two_projects(ids):
    checkout = "rm -rf ci; project {0}; mv {0} ci"
    checkout += "; git -C ci remote add origin git@example.com:a/{0}.git"
    blog, shop = (ids(checkout.format(each), "ci/web") for each in ("blog", "shop"))
    assert other_project(blog, shop) == "ci/web"


def test_a_repository_stays_the_same_project_after_its_first_commit_and_remote(ids):
    first = ids("git init -q blog", "blog")
    script = "cd blog; git commit -qm 1 --allow-empty; git remote add origin git@example.com:blog"
    assert other_project(first, ids(script, "blog")) == ""


def test_a_fork_is_still_recognized_after_many_pushes_of_shallow_clones(ids):
    recorded = ids("project blog; git -C blog remote add origin git@example.com:a", "blog/web").ids
    fork = ids("git clone -q blog fork; git -C fork remote set-url origin git@b:b", "fork/web")
    script = "git clone -q --depth 1 file://$PWD/blog ci; git -C ci remote set-url origin"
    shallow = ids(f"{script} https://example.com/a", "ci/web")
    for number in range(100):
        recorded = replace(shallow, ids=[*shallow.ids, f"git:{number}"]).merged_with(recorded)
    assert (fork.other_project(recorded), len(recorded)) == ("", 32)
    other = ids("project shop", "shop/web")
    assert other.merged_with(recorded) == other.ids


def test_a_repository_with_the_deployed_commit_is_the_same_project(ids, tmp_path):
    script = "project blog; git clone -q --depth 1 file://$PWD/blog runner"
    runner = ids(f"{script}; git -C runner remote set-url origin git@alias:blog", "runner/web")
    commit = git_output(tmp_path / "runner", "rev-parse", "HEAD")
    assert other_project(runner, source_identity(tmp_path / "blog/web")) == "runner/web"
    assert other_project(runner, source_identity(tmp_path / "blog/web", commit)) == ""
    assert other_project(runner, source_identity(tmp_path / "blog/api", commit)) == "runner/web"
