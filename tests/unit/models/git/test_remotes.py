"""Repository addresses and branch names."""

import subprocess
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.models.git.remotes import connection_problems, git_server, is_branch_name
from diegod.v1.git_pb2 import GitRemote, GitSource


@pytest.mark.parametrize(
    ("url", "server"),
    [
        ("git@GitHub.com:team/shop.git", (True, "git", "github.com", 22)),
        ("git@git.sr.ht:~ann/shop", (True, "git", "git.sr.ht", 22)),
        ("git@host:/srv/git/shop.git", (True, "git", "host", 22)),
        ("ssh://git@[2001:db8::1]:2222/shop", (True, "git", "[2001:db8::1]", 2222)),
        ("https://org@dev.azure.com/org/My%20App/_git/shop", (False, "org", "dev.azure.com", 443)),
        (
            "https://gitlab+deploy-token-1@lab:8443/a/b/",
            (False, "gitlab+deploy-token-1", "lab", 8443),
        ),
    ],
)
def test_addresses_of_real_git_servers_are_accepted(url, server):
    assert git_server(url) == server


@pytest.mark.parametrize(
    "url",
    [
        *(
            "https://ann:hunter2@host/shop",
            "https://ghp_hunter2@github.com/a/b",
            "http://host/shop",
        ),
        *(
            "/srv/shop",
            "file://localhost/srv/shop",
            "ext::sh -c id",
            "ssh://-oProxyCommand=id/shop",
            "",
        ),
        *("git@host:-shop", "ssh://git@host:team/shop", "https://host:0/a", "https://host/a\n"),
    ],
)
def test_other_addresses_are_rejected_without_their_passwords(url):
    [problem] = connection_problems(GitRemote(url=url), GitSource())
    assert "hunter2" not in str(problem)


@given(st.sampled_from(["https://", "ssh://", "git@"]), st.text("ab1.-:/@[] '\n\\é", max_size=12))
def test_an_accepted_address_cannot_inject_arguments_or_options(start, rest):
    with suppress(ValueError):
        assert not git_server(start + rest).host.startswith("-")
        assert not {*rest} & {*" '\n\\"}


@settings(max_examples=60)
@given(st.lists(st.sampled_from([*"aaa/.@{~ *é$", ".lock"]), max_size=5).map("".join))
def test_branch_name_validation_matches_git(name):
    check = subprocess.run(["git", "check-ref-format", f"refs/heads/{name}"], check=False)
    assert is_branch_name(name) == (check.returncode == 0)


@pytest.mark.parametrize(
    "url", ["git@ssh.dev.azure.com:v3/a/b/c", "a@vs-ssh.visualstudio.com:v3/a"]
)
def test_ssh_to_azure_devops_is_rejected_with_a_hint(url):
    [problem] = connection_problems(GitRemote(url=url), GitSource())
    assert "--token-stdin" in problem.message
