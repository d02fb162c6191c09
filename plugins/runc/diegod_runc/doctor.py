"""Finds host problems that would prevent runc containers from working, each with one fix."""

from collections.abc import Mapping

from diegod.backends.oci import host_problems
from diegod.contracts.backend import Finding
from diegod.contracts.programs import Version, version_text
from diegod.oci import host
from diegod.oci.doctor import try_run

from diegod_runc import runtime_choice
from diegod_runc.programs import PROGRAMS


def problems(runtime: str = "runc", settings: Mapping[str, object] | None = None) -> list[Finding]:
    """Return all findings. `settings` is the table [backends.runc]."""
    return [
        *filter(None, [runtime_choice.problem(runtime)]),
        *host_problems("runc", settings or {}, runtime_choice.packages_of(runtime)),
        *_escapes(_version_of(runtime)),
    ]


def _version_of(runtime: str) -> Version | None:
    """Return runc's version, or None for another runtime."""
    program = host.find(runtime)
    return PROGRAMS[0].version_in(try_run([program, "--version"]) or "") if program else None


def _escapes(version: Version | None) -> list[Finding]:
    if version is None or version >= (1, 3, 3) or (1, 2, 8) <= version < (1, 3):
        return []
    return [
        Finding(
            f"runc {version_text(version)} lacks the fixes for CVE-2025-31133 and CVE-2025-52565,"
            " unless your distribution has added them",
            "a hostile image can escape from its container",
            "run only images that you trust, or install runc 1.2.8, 1.3.3 or newer",
            hinders=False,
        )
    ]
