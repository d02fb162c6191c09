"""The runner's validation of data from a repository and its server."""

import os
from functools import partial

from hypothesis import given
from hypothesis import strategies as st

from diegod.git_runner.checkout import _add_project_files, remove_escaping_links
from diegod.git_runner.git import Git
from diegod.git_runner.poll import listed_heads
from diegod.v1.git_pb2 import GitPoll

LISTING = [
    *("ref: refs/heads/trunk\tHEAD", "1\tHEAD", "1\trefs/heads/trunk", "2\trefs/heads/fix/a/b"),
    *("3\trefs/heads/notes", "4\trefs/pull/1/head", "5\trefs/tags/fix/c", "6\trefs/heads/fix/\x9b"),
]


def test_a_poll_finds_the_default_branch_and_the_matching_ones():
    result = listed_heads(GitPoll(patterns=["fix/*", "*head"]), "\n".join(LISTING))
    assert (result.branch, dict(result.heads)) == ("trunk", {"trunk": "1", "fix/a/b": "2"})


@given(st.lists(st.sampled_from([*LISTING, "\n", "\t"]) | st.text(max_size=4)).map("".join))
def test_no_listing_changes_a_chosen_branch(output):
    result = listed_heads(GitPoll(branch="main", patterns=["*"]), output)
    assert result.branch == "main"
    assert all(name.isprintable() for name in result.heads)


def test_only_links_to_existing_files_outside_the_checkout_are_removed(tmp_path):
    (top := tmp_path / "checkout").mkdir()
    (tmp_path / "secret").touch()
    (top / "file").touch()
    removed = {"a": "../secret", "b": "a", "c": "..", "d": "c/secret", "e": "/proc/0/environ"}
    retained = {"inside": "file", "loop": "loop", "storage": "/app/storage/of-the-app"}
    for name, target in (removed | retained).items():
        (top / name).symlink_to(target)
    assert remove_escaping_links(top) == [*removed]
    assert {each.name for each in top.iterdir()} == {"file", *retained}


def test_links_through_proc_are_removed_wherever_they_point_now(tmp_path, monkeypatch):
    (top := tmp_path / "checkout").mkdir()
    (tmp_path / "secret").touch()
    monkeypatch.chdir("/")  # the runner enters the checkout later
    links = {
        "a": "/proc/self/cwd/../secret",
        "b": "//proc/thread-self/cwd/../secret",
        "c": "/dev/fd/../cwd/../secret",
        "d": "../" * len(top.parts) + "proc/self/cwd/../secret",
        "e": "a",
        "f": f"/proc/self/cwd{top}",
    }
    for name, target in links.items():
        (top / name).symlink_to(target)
    assert remove_escaping_links(top) == [*links]


def test_a_link_whose_resolved_path_is_too_long_to_check_is_removed(tmp_path):
    (top := tmp_path / "checkout").mkdir()
    (top / "long").symlink_to("/".join(["d" * 200] * 20) + "/" + "d" * 70)
    assert remove_escaping_links(top) == ["long"]


def test_the_files_of_all_members_are_fetched_over_one_connection(tmp_path):
    origin, clone, trace = tmp_path / "origin", tmp_path / "clone", tmp_path / "trace"
    for name in ("web", "a b", "c", "d"):
        (origin / name).mkdir(parents=True)
        for file in ("package.json", "index.js"):
            (origin / name / file).write_text(name + file)
    git = Git({"PATH": os.defpath, "HOME": str(tmp_path), "GIT_TRACE": str(trace)})
    at_origin = partial(git.run, "-C", str(origin), timeout_s=30)
    in_clone = partial(git.run, "--literal-pathspecs", "-C", str(clone), timeout_s=30)
    at_origin("init", "-q")
    at_origin("config", "uploadpack.allowFilter", "true")
    at_origin("add", ".")
    at_origin("-c", "user.name=a", "-c", "user.email=a@a.test", "commit", "-m", "first")
    at_origin("clone", "--sparse", "--filter=blob:none", origin.as_uri(), str(clone))
    trace.unlink()
    _add_project_files(in_clone, is_partial=True)
    assert trace.read_text().count("built-in: git upload-pack") == 1
    assert [each.name for each in (clone / "a b").iterdir()] == ["package.json"]
