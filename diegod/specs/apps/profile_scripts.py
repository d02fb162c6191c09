"""Makes commands read .profile.d/*.sh and .profile, as on Heroku and Cloud Foundry. Pure."""

import re
from collections.abc import Collection

from diegod.v1.app_pb2 import AppConfig

_PROFILE_D = re.compile(r"\.profile\.d/[\w.+-]+\.sh", re.ASCII)
_PREFIX = re.compile(r"(source /app/\.profile\S*; )*")


def add_profile_scripts(config: AppConfig, paths: Collection[str]) -> None:
    """Make the commands read the profile scripts among `paths`, the source's files."""
    scripts = [*sorted(filter(_PROFILE_D.fullmatch, paths)), *({".profile"}.intersection(paths))]
    prefix = "".join(f"source /app/{path}; " for path in scripts)
    for process in config.processes:
        process.command = prefix + process.command
        for sidecar in process.sidecars:
            sidecar.command = prefix + sidecar.command
    if config.release_command:
        config.release_command = prefix + config.release_command


def profile_scripts(config: AppConfig) -> list[str]:
    """Return the paths of the scripts that `add_profile_scripts` has added."""
    return re.findall(r"/app/(\S+); ", profile_prefix(config))


def profile_prefix(config: AppConfig) -> str:
    """Return what `add_profile_scripts` has put before each command."""
    match = _PREFIX.match(config.processes[0].command if config.processes else "")
    return match[0] if match else ""
