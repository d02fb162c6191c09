"""The SSH destinations that a cluster remembers, and the value of --ssh."""

import pytest

from diegod.cli.remote.inventory import ClusterMachine
from diegod.cli.remote.ssh_flags import SshFlags, shell_of, split_command
from diegod.cli.terminal.errors import CliError
from diegod.config.cluster_changes import change_problems


def destination(stored, host="10.0.0.1", **flags):
    machine = ClusterMachine("m1", host, ssh=stored)
    return (
        SshFlags(ssh="true", user=flags.get("user", ""), host=flags.get("hosts"))
        .shell(machine, "prod")
        .destination
    )


@pytest.mark.parametrize(
    ("stored", "flags", "expected"),
    [
        ("", {}, "root@10.0.0.1"),
        ("admin@", {}, "admin@10.0.0.1"),
        ("web-1", {}, "web-1"),
        ("admin@fd00::1", {}, "admin@fd00::1"),
        ("ann@corp.example@203.0.113.7", {}, "ann@corp.example@203.0.113.7"),
        ("ssh://admin@[fd00::1]:2222", {"user": "bob"}, "ssh://bob@[fd00::1]:2222"),
        ("admin@203.0.113.7", {"hosts": ["m1=other"]}, "root@other"),
    ],
)
def test_flags_override_the_remembered_destination(stored, flags, expected):
    assert destination(stored, **flags) == expected


@pytest.mark.parametrize(
    "text", ["-oProxyCommand=x", "a@-b", "a b", "a@`b`", "$(a)@b", "a\nb", "a;b"]
)
def test_the_cluster_and_the_client_reject_an_unsafe_destination(text):
    assert [*change_problems("ssh.m1", "", (), [text], is_set=True)]
    with pytest.raises(CliError, match=r"ssh\.m1"):
        destination(text)
    with pytest.raises(CliError):
        destination("admin@", host=text)


@pytest.mark.parametrize("path", [r"C:\Users\ann\.ssh\key.pem", r'"C:\Users\Ann Lee\#key"'])
def test_windows_paths_retain_their_backslashes(path):
    assert split_command(f"ssh -i {path}", is_windows=True) == ["ssh", "-i", path.strip('"')]


def test_a_backslash_escapes_a_space_elsewhere():
    assert split_command(r"ssh -i my\ key", is_windows=False) == ["ssh", "-i", "my key"]


def test_a_saved_command_works_in_any_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "key").touch(0o700)
    given = "./key -i key -Fkey -o IdentityFile=key -F none -l key"
    saved = "D/key -i D/key -FD/key -o IdentityFile=D/key -F none -l key key"
    assert " ".join(shell_of("key", given).ssh) == saved.replace("D", str(tmp_path))
