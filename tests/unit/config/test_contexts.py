"""Contexts: precedence, the file and its owner, and the error when none is configured."""

import os
import pwd
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.config.contexts import (
    ClusterContext,
    ContextError,
    Contexts,
    TlsFiles,
    contexts_file,
    read_contexts,
    resolve,
    write_contexts,
)

TLS = TlsFiles(Path("/p/ca.crt"), Path("/p/user.crt"), Path("/p/user.key"))
PROD = ClusterContext(("bbs-1:8889", "bbs-2:8889"), TLS, cluster="prod", domain="shop")
DEV = ClusterContext(("127.0.0.1:1",), TlsFiles.of_user(Path("/d")), cluster="dev")


@pytest.fixture
def environ(tmp_path: Path) -> dict[str, str]:
    environ = {"HOME": str(tmp_path)}
    both = (
        Contexts().with_context("prod", PROD, current=True).with_context("dev", DEV, current=False)
    )
    assert write_contexts(both, environ) is None
    return environ


def test_saved_contexts_load_unchanged(environ: dict[str, str]) -> None:
    known = read_contexts(contexts_file(environ))
    assert known == Contexts("prod", {"dev": DEV, "prod": PROD})


def test_unusual_context_names_round_trip(tmp_path: Path) -> None:
    odd = ClusterContext(("a:1",), TlsFiles.of_user(Path('/q"u\\o te/ü\x7f')), domain='"')
    environ = {"HOME": str(tmp_path)}
    write_contexts(Contexts().with_context('a "b".c', odd, current=True), environ)
    assert read_contexts(contexts_file(environ)).named('a "b".c') == odd


def test_an_ssh_command_is_stored_only_if_set_and_an_address_overrides_it(environ) -> None:
    assert "ssh" not in contexts_file(environ).read_text()  # release 0.5 rejects the key
    ssh = ("ssh", "-i", "/my key", "admin@203.0.113.7")
    write_contexts(Contexts().with_context("prod", replace(PROD, ssh=ssh), current=True), environ)
    assert resolve(environ).ssh == ssh
    environ |= {"DIEGOD_CONTEXT": "prod", "DIEGOD_ADDR": "x:1"}
    assert (resolve(environ).ssh, resolve(environ, "prod").ssh) == ((), ssh)


@pytest.mark.parametrize("value", ['"admin@host"', '["admin@host"]', '["ssh", 1]'])
def test_an_invalid_ssh_command_is_reported_with_its_line(environ, value) -> None:
    path = contexts_file(environ)
    path.write_text(text := f"{path.read_text()}ssh = {value}\n")
    with pytest.raises(ContextError) as caught:
        resolve(environ)
    assert f":{len(text.splitlines())} [contexts.prod] ssh: " in caught.value.problems[0]


def test_the_context_file_is_private_and_no_temporary_file_remains(environ: dict[str, str]) -> None:
    path = contexts_file(environ)
    assert path == Path(environ["HOME"]) / ".config" / "diegod" / "config.toml"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert [each.name for each in path.parent.iterdir()] == ["config.toml"]


def test_the_current_context_is_the_target(environ: dict[str, str]) -> None:
    target = resolve(environ)
    assert (target.context, target.addresses, target.cluster) == ("prod", PROD.addresses, "prod")
    assert (target.tls, target.domain) == (TLS, "shop")


def test_precedence_is_flag_then_environment_then_context(
    environ: dict[str, str],
) -> None:
    environ |= {"DIEGOD_CONTEXT": "dev", "DIEGOD_DOMAIN": "d", "DIEGOD_CACERT": "/e/ca"}
    assert resolve(environ).context == "dev"
    assert resolve(environ).tls.ca_cert == Path("/e/ca")
    assert resolve(environ).domain == "d"
    environ["DIEGOD_ADDR"] = "x:1,y:2"
    assert resolve(environ).addresses == ("x:1", "y:2")
    flagged = resolve(environ, "prod")
    assert (flagged.addresses, flagged.tls) == (PROD.addresses, TLS)


def test_environment_variables_work_without_a_context(tmp_path: Path) -> None:
    environ = {
        "HOME": str(tmp_path),
        "DIEGOD_ADDR": "x:1",
        "DIEGOD_CACERT": "/e/ca",
        "DIEGOD_CLIENT_CERT": "/e/crt",
        "DIEGOD_CLIENT_KEY": "/e/key",
    }
    target = resolve(environ)
    assert target.tls == TlsFiles(Path("/e/ca"), Path("/e/crt"), Path("/e/key"))
    assert (target.cluster, target.context) == ("", "")
    del environ["DIEGOD_CLIENT_KEY"]
    with pytest.raises(ContextError, match="Set DIEGOD_CACERT"):
        resolve(environ)


def test_the_error_without_a_context_explains_how_to_get_a_cluster(tmp_path: Path) -> None:
    with pytest.raises(ContextError) as caught:
        resolve({"HOME": str(tmp_path)})
    assert str(caught.value) == (
        "no cluster is configured. Start a local one with: diegod dev. Or connect to one with: "
        "diegod context add"
    )


def test_a_mistyped_context_gets_a_hint(environ: dict[str, str]) -> None:
    with pytest.raises(ContextError, match=r'context "prd" does not exist\. Did you mean prod\?'):
        resolve(environ, "prd")


def test_removing_the_current_context_leaves_no_context_selected(environ: dict[str, str]) -> None:
    known = read_contexts(contexts_file(environ))
    assert known.without("prod") == Contexts("", {"dev": DEV})
    assert known.without("dev").current == "prod"
    assert known.using("dev").current == "dev"


@pytest.mark.parametrize(
    "text", ["contexts = 1", "[contexts.a]\naddresses = 3", "current =", "\xff"]
)
def test_the_error_for_an_invalid_context_file_names_the_file(tmp_path: Path, text: str) -> None:
    path = tmp_path / "config.toml"
    path.write_text(text, encoding="latin-1")
    with pytest.raises(ContextError, match=str(path)):
        read_contexts(path)


def test_the_fallback_directory_is_used_if_home_is_not_writable(tmp_path: Path) -> None:
    (tmp_path / "home").write_text("a file where the home should be")
    environ = {"HOME": str(tmp_path / "home")}
    line = write_contexts(Contexts("a"), environ, fallback=tmp_path / "data")
    assert line is not None
    assert line.endswith(f": export XDG_CONFIG_HOME={tmp_path / 'data'}")
    assert "\n" not in line
    environ["XDG_CONFIG_HOME"] = str(tmp_path / "data")
    assert read_contexts(contexts_file(environ)).current == "a"


def test_an_unwritable_home_without_a_fallback_gives_a_one_line_error(tmp_path: Path) -> None:
    (tmp_path / "home").write_text("")
    with pytest.raises(ContextError, match="cannot write"):
        write_contexts(Contexts(), {"HOME": str(tmp_path / "home")})


def test_sudo_uses_the_context_file_of_the_invoking_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    owned: list[tuple[str, int, int]] = []
    user = pwd.struct_passwd(("alice", "x", 1234, 567, "", str(tmp_path / "alice"), ""))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(pwd, "getpwuid", lambda uid: user if uid == 1234 else None)
    monkeypatch.setattr(os, "chown", lambda path, uid, gid: owned.append((str(path), uid, gid)))
    monkeypatch.setattr(os, "fchown", lambda _, uid, gid: owned.append(("the file", uid, gid)))
    environ = {"HOME": "/root", "SUDO_UID": "1234"}
    write_contexts(Contexts("a"), environ)
    path = tmp_path / "alice" / ".config" / "diegod" / "config.toml"
    assert contexts_file(environ) == path
    assert path.exists()
    assert {(uid, gid) for _, uid, gid in owned} == {(1234, 567)}
    assert {str(path.parent), "the file"} <= {name for name, _, _ in owned}


def test_a_path_with_a_nul_character_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text('[contexts.hc]\naddresses = ["a:1"]\nca_cert = "/x\\u0000"\n')
    with pytest.raises(ContextError) as refused:
        read_contexts(path)
    assert f"{path}:3 [contexts.hc] ca_cert: contains a NUL character" in refused.value.problems


def test_every_problem_in_the_file_is_reported_with_its_line(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text(
        'curent = "hc"\n[contexts.hc]\naddresses = ["a"]\nca_cert = "/x"\nclient_cert = "/x"\n'
        'domian = "shop"\n'
    )
    with pytest.raises(ContextError) as refused:
        read_contexts(path)
    assert refused.value.problems == (
        f"{path}:1 curent: unknown; did you mean current?",
        f"{path}:6 [contexts.hc] domian: unknown; did you mean domain?",
        f'{path}:3 [contexts.hc] addresses: "a" is not an address (HOST:PORT)',
        f"{path}:2 [contexts.hc] client_key: is required",
    )
