"""Converts a seccomp profile from Docker's format to runc's.

Docker's format specifies the capabilities, architectures and kernels that each rule applies to;
runc needs only the applicable rules. A profile that is already in runc's format is not changed.
This module does no I/O.
"""

import errno
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

#: For each kernel architecture, its name in Docker's rules and in the profile's `archMap`.
_ARCHITECTURES = {
    "x86_64": ("amd64", "SCMP_ARCH_X86_64"),
    "aarch64": ("arm64", "SCMP_ARCH_AARCH64"),
    "armv7l": ("arm", "SCMP_ARCH_ARM"),
    "armv6l": ("arm", "SCMP_ARCH_ARM"),
    "i686": ("x86", "SCMP_ARCH_X86"),
    "ppc64le": ("ppc64le", "SCMP_ARCH_PPC64LE"),
    "riscv64": ("riscv64", "SCMP_ARCH_RISCV64"),
    "s390x": ("s390x", "SCMP_ARCH_S390X"),
}
_RULE_KEYS = ("action", "errnoRet")
_ARGUMENT_KEYS = ("index", "value", "valueTwo", "op")
_DOCKER_KEYS = ("archMap", "syscalls", "defaultErrno")


@dataclass(frozen=True)
class Kernel:
    machine: str  # the output of `uname -m`
    release: str  # the output of `uname -r`


def resolve(
    profile: Mapping[str, Any], capabilities: Collection[str], kernel: Kernel
) -> dict[str, Any]:
    """Return `linux.seccomp` of config.json for a container with these capabilities (CAP_…)."""
    arch, native = _ARCHITECTURES.get(kernel.machine, (kernel.machine, ""))
    resolved = {name: value for name, value in profile.items() if name not in _DOCKER_KEYS}
    if architectures := _architectures(profile, native):
        resolved["architectures"] = architectures
    held, version = frozenset(capabilities), kernel_version(kernel.release)
    resolved["syscalls"] = [
        _rule(rule) for rule in profile.get("syscalls") or () if _applies(rule, held, arch, version)
    ]
    return resolved


def without_call(resolved: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Return a filter in which the system call fails as unsupported, so that programs fall back."""
    rules = (
        {**rule, "names": [each for each in rule["names"] if each != name]}
        for rule in resolved["syscalls"]
    )
    denial = {"names": [name], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.EOPNOTSUPP}
    return {**resolved, "syscalls": [*(rule for rule in rules if rule["names"]), denial]}


def _architectures(profile: Mapping[str, Any], native: str) -> list[str]:
    """Return the native architecture, and the others whose binaries the machine can run."""
    for entry in profile.get("archMap") or ():
        if entry["architecture"] == native:
            return [native, *(entry.get("subArchitectures") or ())]
    return list(profile.get("architectures") or ())


def _applies(
    rule: Mapping[str, Any], capabilities: frozenset[str], arch: str, version: tuple[int, int]
) -> bool:
    wanted, unwanted = rule.get("includes") or {}, rule.get("excludes") or {}
    if "minKernel" in unwanted and version >= kernel_version(unwanted["minKernel"]):
        return False
    if arch in (unwanted.get("arches") or ()) or capabilities & {*(unwanted.get("caps") or ())}:
        return False
    if "minKernel" in wanted and version < kernel_version(wanted["minKernel"]):
        return False
    arches = wanted.get("arches") or (arch,)
    return arch in arches and capabilities >= {*(wanted.get("caps") or ())}


def _rule(rule: Mapping[str, Any]) -> dict[str, Any]:
    converted: dict[str, Any] = {"names": list(rule.get("names") or [rule["name"]])}
    converted |= {name: rule[name] for name in _RULE_KEYS if rule.get(name) is not None}
    if arguments := rule.get("args"):
        converted["args"] = [dict(_argument_items(argument)) for argument in arguments]
    return converted


def _argument_items(argument: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    return ((name, argument[name]) for name in _ARGUMENT_KEYS if name in argument)


def kernel_version(release: str) -> tuple[int, int]:
    """Return the major and minor version, such as (6, 1) for 6.1.0-18-amd64."""
    found = re.match(r"(\d+)\.(\d+)", release)
    return (int(found[1]), int(found[2])) if found else (0, 0)
