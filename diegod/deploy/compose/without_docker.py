"""Builds the commands that deploy a project without what needs the Docker socket. Pure."""

import shlex

from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.selection import dependency_names
from diegod.specs.compose.service import DockerUse


def commands_without_docker(project: ComposeProject, command_line: str) -> list[str]:
    """`command_line`: the user's `compose up`, without its services. If empty, return nothing."""
    users = [each for each in project.services if each.docker_use]
    if not (users and command_line):
        return []
    lines = []
    for omitted in dict.fromkeys(
        tuple(each.name for each in users if each.docker_use >= least)
        for least in (DockerUse.ESSENTIAL, DockerUse.UNKNOWN)
    ):
        rest = [each for each in project.services if each.name not in omitted]
        if not rest:
            continue
        mounting = [each.name for each in rest if each.docker_use]
        has_dependant = any(set(dependency_names(each.fields)) & {*omitted} for each in rest)
        flags = ["--no-strict"] * bool(mounting) + ["--no-deps"] * has_dependant
        words = [*flags, *(each.name for each in rest if omitted)]
        parts = [*omitted, *(f"the mount in {name}" for name in mounting)]
        lines.append(f"To deploy without {', '.join(parts)}: {command_line} {shlex.join(words)}")
    return lines
