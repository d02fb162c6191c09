"""A profile in Docker's format, resolved for one container on one machine."""

import json
from pathlib import Path
from typing import Any

import pytest
from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError
from diegod.oci.seccomp import Kernel, resolve, without_call
from diegod.oci.seccomp_profile import profile

PC = Kernel("x86_64", "6.1.0-18-amd64")
DEFAULT = [f"CAP_{name}" for name in DEFAULT_CAPABILITIES]


def allowed(capabilities: list[str], kernel: Kernel = PC) -> set[str]:
    """Return the system calls that the default profile allows with some or all arguments."""
    shipped = profile("default")
    assert shipped is not None
    rules = resolve(shipped, capabilities, kernel)["syscalls"]
    return {name for rule in rules if rule["action"] == "SCMP_ACT_ALLOW" for name in rule["names"]}


def rule(name: str, **more: Any) -> dict[str, Any]:
    return {"names": [name], "action": "SCMP_ACT_ALLOW", **more}


def test_rules_are_selected_by_capabilities_architecture_and_kernel() -> None:
    rules = [
        rule("always", args=None, comment="why", includes={}, excludes={}),
        rule("chroot", includes={"caps": ["CAP_SYS_CHROOT"]}),
        rule("reboot", includes={"caps": ["CAP_SYS_CHROOT", "CAP_SYS_BOOT"]}),
        rule("clone", excludes={"caps": ["CAP_SYS_CHROOT"]}),
        rule("arm", includes={"arches": ["arm64"]}),
        rule("pc", includes={"arches": ["amd64", "x32"]}, excludes={"arches": ["s390"]}),
        rule("old", excludes={"minKernel": "5.0"}),
        rule("new", includes={"minKernel": "4.8"}),
        rule("future", includes={"minKernel": "6.10"}),
        {"name": "single", "action": "SCMP_ACT_ERRNO", "errnoRet": 38},
    ]
    given = {
        "defaultAction": "SCMP_ACT_ERRNO",
        "defaultErrnoRet": 1,
        "archMap": [{"architecture": "SCMP_ARCH_X86_64", "subArchitectures": ["SCMP_ARCH_X86"]}],
        "syscalls": rules,
    }
    result = resolve(given, ["CAP_SYS_CHROOT"], PC)
    assert result == {
        "defaultAction": "SCMP_ACT_ERRNO",
        "defaultErrnoRet": 1,
        "architectures": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"],
        "syscalls": [
            *(rule(name) for name in ("always", "chroot", "pc", "new")),
            {"names": ["single"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38},
        ],
    }
    assert resolve(result, (), PC) == result  # resolving is idempotent


def test_default_profile_denies_the_riskiest_system_calls() -> None:
    denied = {
        "mount",
        "unshare",
        "setns",
        "bpf",
        "io_uring_setup",
        "keyctl",
        "add_key",
        "userfaultfd",
    }
    assert not denied & allowed(DEFAULT)
    assert {"read", "clone", "chroot", "socket", "futex", "arch_prctl"} <= allowed(DEFAULT)
    assert {"mount", "unshare"} <= allowed([*DEFAULT, "CAP_SYS_ADMIN"])
    assert "arch_prctl" not in allowed(DEFAULT, Kernel("aarch64", "6.1"))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "is not valid JSON"),
        ("[]", "must have defaultAction and syscalls"),
        ('{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{}]}', r"syscalls\[0\] does not name"),
    ],
)
def test_invalid_or_missing_profile_file_is_rejected(
    tmp_path: Path, text: str, message: str
) -> None:
    file = tmp_path / "seccomp.json"
    file.write_text(text)
    with pytest.raises(BackendError, match=message):
        profile(str(file))
    with pytest.raises(BackendError, match=r"cannot read .*: No such file"):
        profile(f"{file}.no")


def test_seccomp_setting_loads_a_profile_file_or_no_profile_if_unconfined(tmp_path: Path) -> None:
    mine = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}
    (tmp_path / "mine.json").write_text(json.dumps(mine))
    assert profile(str(tmp_path / "mine.json")) == mine
    assert profile("unconfined") is None


def test_a_removed_call_fails_as_unsupported() -> None:
    given = {"syscalls": [rule("fallocate"), {**rule("read"), "names": ["fallocate", "read"]}]}
    denial = {"names": ["fallocate"], "action": "SCMP_ACT_ERRNO", "errnoRet": 95}
    assert without_call(given, "fallocate") == {"syscalls": [rule("read"), denial]}
