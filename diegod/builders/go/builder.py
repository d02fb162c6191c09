"""Detects Go apps and plans their builds. `build.sh` does the work."""

import posixpath
import re
import shlex
from collections.abc import Mapping
from typing import ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import app_source, first_path, procfile_commands, readable_text
from diegod.builders.commands import program_name, simple_commands
from diegod.builders.compiled import WEB_NAMES, native_plan, web_executable
from diegod.builders.go import packages
from diegod.builders.shell_scripts import plan_script
from diegod.builders.version_files import VersionPin, first_pin, version_pins
from diegod.contracts.builder import BaseImage, BuildError, BuildPlan, Detection, Source
from diegod.models.hints.invisible_characters import in_one_line

_DEFAULT_MINOR = 26
_SERVER = re.compile(r"ListenAndServe|gin-gonic/gin|labstack/echo|gofiber/fiber|net\.Listen\(")
_HOOKS = ("bin/go-pre-compile", "bin/go-post-compile")


class GoBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "go.mod": "module example.com/hello\n\ngo 1.25\n",
        "go.work": "use .\n",
        ".go-version": "1.26\n",
        "cmd/server/main.go": "package main\n\nfunc main() { http.ListenAndServe(port, nil) }\n",
    }

    def detect(self, source: Source) -> Detection | None:
        listed, mains = first_path(source, "go.work", "go.mod"), packages.main_packages(source)
        if not mains or not (listed or "" in mains):
            reason = listed or ("a main package" if mains else "")
            return Detection(reason, priorities.LANGUAGE_FILE) if reason else None
        texts = (readable_text(source, path) for path in packages.go_files(source))
        priority = priorities.SERVER if any(map(_SERVER.search, texts)) else priorities.PROGRAM
        return Detection(listed or "a main package", priority)

    def plan(self, source: Source) -> BuildPlan:
        notes: list[str] = []
        version = go_version(source, notes)
        directories = _selected_packages(source)
        names = {each: packages.executable_name(source, each) for each in directories}
        if names.get("") == "":
            web = simple_commands(procfile_commands(source).get("web", ""))
            names[""] = (
                next((re.sub(r"[^\w-]", "", program_name(each)) for each in web), "") or "app"
            )
        executables = {name: directory for directory, name in reversed(names.items())}
        gopath_name = "" if packages.module_directories(source) else _gopath_name(source, notes)
        commands = {name: shlex.quote(f"bin/{name}") for name in sorted(executables)}
        for hook in _HOOKS:
            source.read_text(hook)  # the script runs it
        plan = BuildPlan(
            summary=f"Go {version}",
            build_image=BaseImage("golang", version),
            script=plan_script(
                "go/build.sh",
                packages="\n".join(f"{name}/{executables[name]}" for name in commands),
                gopath_name=gopath_name,
            ),
            environment={"GIN_MODE": "release"},
            processes=web_executable(source, commands, packages.executable_name(source, "")),
            notes=notes,
        )
        return native_plan(source, plan, "go", "bin", list(commands))


def go_version(source: Source, notes: list[str]) -> str:
    """Choose the Go version.

    The go.mod file has only a minimum, and newer versions compile such a module with its old rules.
    """
    module = "\n".join(source.read_text(path) or "" for path in ("go.work", "go.mod"))
    if (workspace := app_source(source).workspace) and workspace.go:
        module += f"\n{readable_text(workspace.files, 'go.work')}"
    minimums = re.findall(r"(?m)^(?:go |toolchain go)1\.(\d{1,3})\b", module, re.ASCII)
    app_source(source).consulted.add("GOVERSION")
    pins = [VersionPin(app_source(source).variables.get("GOVERSION", ""), "GOVERSION")]
    pins += (VersionPin(each, "go.mod") for each in re.findall(r"\+heroku goVersion (\S+)", module))
    if pin := first_pin([*pins, *version_pins(source, "go", ".go-version")], notes):
        number = pin.number(r"(?:go|v)?(1(?:\.\d{1,3}){0,2})(?:\.x)?", f"1.{_DEFAULT_MINOR}")
        if number != "1" and all(int(number.split(".")[1]) >= int(each) for each in minimums):
            return number
        notes.append(f"{pin} is not applied, because go.mod requires a newer version.")
    if "Godeps/Godeps.json" in source.paths():
        notes.append("Not applied: GoVersion in Godeps/Godeps.json. Select it in .go-version.")
    return f"1.{max([_DEFAULT_MINOR, *map(int, minimums)])}"


def _selected_packages(source: Source) -> list[str]:
    """Return the main packages to build, which the buildpacks' settings can restrict."""
    mains = packages.main_packages(source)
    if not mains:
        raise BuildError(
            "the directory has no Go package named main, so there is nothing to run. "
            "Push the directory that has the server's go.mod"
        )
    given = app_source(source).variables.get("GO_INSTALL_PACKAGE_SPEC", "") or " ".join(
        re.findall(r"\+heroku install (.*)", source.read_text("go.mod") or "")
    )
    selected = []
    for pattern in given.split():
        relative = pattern.removeprefix(f"{packages.import_path(source, '')}/")
        path = posixpath.normpath(relative.removesuffix("...")).removeprefix(".")
        below = f"{path}/".lstrip("/") if pattern.endswith("...") else "\0"
        selected += [each for each in mains if each == path or f"{each}/".startswith(below)]
    if selected or not any(_is_usual(source, each) for each in mains):
        return selected or mains
    # Other main packages are often scripts for development, which may not even compile.
    words = set(re.findall(r"[\w-]+", " ".join(procfile_commands(source).values())))
    return [
        x for x in mains if _is_usual(source, x) or posixpath.basename(x) in (*words, *WEB_NAMES)
    ]


def _is_usual(source: Source, directory: str) -> bool:
    return not directory or "cmd" in directory.split("/") or f"{directory}/go.mod" in source.paths()


def _gopath_name(source: Source, notes: list[str]) -> str:
    name = packages.import_path(source, "") or "app"
    if missing := packages.missing_import(source, name):
        raise BuildError(
            f"there is no go.mod, and the package {in_one_line(missing, 100)} is not in vendor/. "
            "Run `go mod init NAME` and `go mod tidy`"
        )
    notes.append("There is no go.mod, so the app is built in GOPATH mode. Run `go mod init NAME`.")
    return name
