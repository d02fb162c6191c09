"""Shared code for compiled languages: a small run image, and the commands that run on it."""

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from diegod.builders.app_source import build_command, has_processes, procfile_commands
from diegod.builders.aptfile import has_packages
from diegod.builders.commands import program_name, simple_commands
from diegod.builders.node.assets import with_assets
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.contracts.builder import APP_DIRECTORY, BaseImage, BuildError, BuildPlan, Source
from diegod.models.hints.invisible_characters import in_one_line

#: Its C library is at least as new as that of the official images that compile for it.
SMALL_IMAGE = BaseImage("debian", "stable-slim")
WEB_NAMES = ("server", "web", "api", "app")
_SYSTEM_PROGRAMS = ("sh", "bash", "sleep", "node", "npm", "npx", "pnpm", "yarn", "bun", "echo")


def compiled_plan(source: Source, plan: BuildPlan, toolchain: Collection[str]) -> BuildPlan:
    """Complete a plan that has a `run_image`. That image lacks the programs in `toolchain`."""
    for process, command in procfile_commands(source).items():
        for program in filter(toolchain.__contains__, map(program_name, simple_commands(command))):
            raise BuildError(
                f"the process type {process} runs {program}, but the app's image has only the "
                f"compiled app. Use a command such as: {plan.processes.get('web', './APP')}"
            )
    if has_packages(source) and plan.run_image != plan.build_image:
        note = "The app runs on the large build image, because that gets the system packages."
        plan = replace(plan, run_image=None, notes=[*plan.notes, note])
    return with_assets(source, plan)


def native_plan(
    source: Source, plan: BuildPlan, toolchain: str, directory: str, executables: Sequence[str]
) -> BuildPlan:
    """Complete the plan of a language whose script writes `executables` to `directory`."""
    program = ""
    if build_command(source):
        program = _web_program(source, plan, directory)
    else:
        _check_web_command(source, directory, executables)
    is_small = not has_packages(source)
    libraries = shell_assignments({"executables": directory}) + read_script("scripts/libraries.sh")
    environment = {
        "PATH": f"{APP_DIRECTORY}/{directory}:${{PATH}}",
        "SSL_CERT_FILE": "/etc/ssl/certs/ca-certificates.crt",
    }
    plan = replace(
        plan,
        script=shell_assignments({"program": program})
        + plan.script
        + (libraries if is_small else ""),
        run_image=SMALL_IMAGE,
        environment={**environment, **plan.environment},
    )
    return compiled_plan(source, plan, [toolchain])


def web_executable(source: Source, commands: Mapping[str, str], *preferred: str) -> dict[str, str]:
    """Return the processes of a plan. `commands` has the command of each executable, by name."""
    usual = [name for name in commands if name.split("-")[-1].split("_")[-1] in WEB_NAMES]
    for names in ([*commands], *([name] for name in preferred if name in commands), usual):
        if len(names) == 1:
            return {"web": commands[names[0]]}
    if has_processes(source):
        return {}
    raise BuildError(
        f"the build creates several executables: {in_one_line(', '.join(commands), 200)}. "
        f"Select the server in a Procfile, such as `web: {next(iter(commands.values()))}`"
    )


def _web_program(source: Source, plan: BuildPlan, directory: str) -> str:
    """Return the path of the web process's executable, or "" if it is unknown."""
    for command in (procfile_commands(source).get("web", ""), plan.processes.get("web", "")):
        for name, *_ in [*simple_commands(command)][-1:]:
            path = name.removeprefix(f"{APP_DIRECTORY}/") if "/" in name else f"{directory}/{name}"
            is_built = name not in _SYSTEM_PROGRAMS and not path.startswith("/")
            if is_built and posixpath.normpath(path) not in source.paths():
                return f"./{posixpath.normpath(path)}"
    return ""


def _check_web_command(source: Source, directory: str, executables: Sequence[str]) -> None:
    """Raise BuildError if the web command runs a file that the image will not have."""
    *earlier, last = [*simple_commands(procfile_commands(source).get("web", ""))] or [["sh"]]
    path = posixpath.normpath(last[0].removeprefix(f"{APP_DIRECTORY}/"))
    known = (*executables, *(f"{directory}/{name}" for name in executables), *_SYSTEM_PROGRAMS)
    is_elsewhere = path[0] in "/$" or has_packages(source) or ["cd"] in (w[:1] for w in earlier)
    is_toolchain = path in ("go", "cargo")  # `compiled_plan` has a better message
    is_known = path in source.paths() or any(fnmatchcase(name, path) for name in known)
    if not (is_elsewhere or is_toolchain or is_known) or (
        path in executables and "/" in last[0] and path not in source.paths()
    ):
        built = in_one_line(", ".join(f"{directory}/{name}" for name in executables), 200)
        raise BuildError(
            f"the process type web runs {in_one_line(last[0], 60)}, but the build creates {built}. "
            "Correct the command"
        )
