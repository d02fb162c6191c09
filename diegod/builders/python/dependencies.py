"""Decides which tool installs an app's dependencies, and which files the result depends on."""

import posixpath
import re
from dataclasses import dataclass, field

from diegod.builders.app_source import first_path, read_toml, readable_text, table_at, text_at
from diegod.builders.python.pyproject import Pyproject
from diegod.contracts.builder import APP_DIRECTORY, BuildError, Source

#: Build backends whose editable installation only refers to the source directory.
_PLAIN_BACKENDS = ("hatchling", "uv_build", "poetry", "flit_core", "pdm", "setuptools")
#: With these settings, even an editable installation runs code or copies files.
_BUILD_STEPS = (
    *(
        "project.dynamic",
        "tool.poetry.build",
        "tool.uv.build-backend.data",
        "tool.hatch.metadata.hooks",
    ),
    *("tool.flit.external-data", "tool.pdm.build.custom-hook", "tool.pdm.build.wheel-data"),
    *(
        f"tool.setuptools.{key}"
        for key in ("ext-modules", "cmdclass", "script-files", "data-files")
    ),
    *(
        f"tool.hatch.build.{target}{key}"
        for target in ("", "targets.wheel.")
        for key in ("hooks", "force-include", "shared-data", "shared-scripts")
    ),
)
_BUILD_FILES = ("setup.py", "pdm_build.py", "hatch.toml")
_ARCHIVE = re.compile(r"(.*/)?\w[\w.-]*-\d[\w.!+-]*\.(whl|tar\.gz|zip)", re.ASCII)
_INCLUDE = re.compile(r"(?:-r|-c|--requirement|--constraint)[ =]*(\S+)")
_LOCAL = re.compile(
    r"(?P<option>-e|--editable|-f|--find-links)?[ =]*(?:[\w.\[\],-]+ *@ *)?(?:file:(?://)?)?"
    r"(?P<path>[^\s\[;#:]+)(?=$|[\s\[;#])"
)
_LOCKED_PATH = re.compile(r'\b(editable|virtual|directory|path|registry|url) = "([^":]+)"')


@dataclass
class Dependencies:
    tool: str  # "pip", "uv", "poetry" or "pipenv"
    origin: str = ""  # the file that lists them
    requirements: list[str] = field(default_factory=list)  # for pip, if there is no such file
    installs_project: bool = False
    #: The files and directories whose content decides what is installed.
    inputs: set[str] = field(default_factory=set)
    #: The directories that are installed in editable mode, each "" or ending in a slash.
    editable: set[str] = field(default_factory=set)
    text: str = ""  # all text that names a dependency

    def names(self, package: str) -> bool:
        return re.search(rf"(?im)^(name = \")?{package}(?![\w.-])", self.text) is not None


def find_dependencies(source: Source, project: Pyproject) -> Dependencies:
    paths = source.paths()
    for lock, tool in (("uv.lock", "uv"), ("poetry.lock", "poetry")):
        if lock in paths:
            if "pyproject.toml" not in paths:
                raise BuildError(f"{lock} needs its pyproject.toml. Add that, or remove {lock}")
            return _locked(source, project, tool, lock)
    if "requirements.txt" in paths:
        return _requirements(source)
    if uses_pipenv(source):
        return _pipfile(source)
    if project.has("tool.uv.workspace"):  # pip would request its members from a registry
        return workspace_dependencies(source)
    if project.has("tool.poetry"):
        return _locked(source, project, "poetry", "pyproject.toml")
    if project.has("project") or "setup.py" in paths:
        return _declared(source, project)
    if "environment.yml" in paths:
        raise BuildError(
            "environment.yml needs conda, which is not supported. List the packages in "
            "requirements.txt, or add a Dockerfile"
        )
    return Dependencies("pip")


def workspace_dependencies(root: Source) -> Dependencies:
    """The paths in the result are relative to the workspace's root."""
    origin = first_path(root, "uv.lock", "pyproject.toml")
    found = _locked(root, Pyproject(root), "uv", origin)
    found.inputs.update(each for each in root.paths() if each.endswith("/pyproject.toml"))
    if origin != "uv.lock":  # the members that it installs are unknown
        found.inputs.add(".")
    return found


def local_archives(source: Source) -> list[str]:
    """Return the wheels and source archives. Many settings can make a tool search a directory."""
    return sorted(filter(_ARCHIVE.fullmatch, source.paths()))


def uses_pipenv(source: Source) -> bool:
    others = first_path(source, "uv.lock", "poetry.lock", "requirements.txt")
    declares = "setup.py" in source.paths() or re.search(
        r"(?m)^(dependencies *=|\[tool\.poetry)", readable_text(source, "pyproject.toml")
    )
    return "Pipfile" in source.paths() and not others and not declares


def _pipfile(source: Source) -> Dependencies:
    packages = table_at(read_toml(source, "Pipfile"), "packages")
    origin = first_path(source, "Pipfile.lock", "Pipfile")
    found = Dependencies("pipenv", origin, inputs={origin, "Pipfile"}, text="\n".join(packages))
    for settings in packages.values():
        found.inputs |= {text_at(settings, "path"), text_at(settings, "file")} - {""}
    return found


def _locked(source: Source, project: Pyproject, tool: str, origin: str) -> Dependencies:
    found = Dependencies(tool, origin, inputs={origin, "pyproject.toml", f"{tool}.toml"})
    try:
        found.text = source.read_text(origin) or ""
    except BuildError:  # too large to read here: its local packages are unknown
        found.inputs.add(".")
    for kind, path in _LOCKED_PATH.findall(found.text):
        if kind == "virtual":
            found.inputs.add(f"{_prefix(path)}pyproject.toml")
        elif kind == "editable":
            found.editable.add(_prefix(path))
        else:
            found.inputs.add(path)
    if tool == "poetry" and project.get("tool.poetry.package-mode", True):
        found.installs_project = _has_package(source, project)
    if found.installs_project:
        found.editable.add("")
    return found


def _declared(source: Source, project: Pyproject) -> Dependencies:
    origin = "pyproject.toml" if project.has("project") else "setup.py"
    found = Dependencies("pip", origin, project.strings("project.dependencies"), inputs={origin})
    found.text = "\n".join(found.requirements) or source.read_text(origin) or ""
    found.installs_project = (
        origin == "setup.py"
        or "dependencies" in project.strings("project.dynamic")
        or (project.has("build-system") and _has_package(source, project))
    )
    for line in found.requirements:
        _add_local(found, line)
    if found.installs_project:
        found.editable.add("")
        found.requirements = ["-e ."]
    return found


def _requirements(source: Source) -> Dependencies:
    found = Dependencies("pip", "requirements.txt")
    pending, seen = ["requirements.txt"], {"requirements.txt"}
    while pending:
        path = pending.pop()
        text = source.read_text(path) or ""
        found.text += f"{text}\n"
        for number, line in enumerate(map(str.strip, text.split("\n")), start=1):
            include = _INCLUDE.match(line)
            if include is None or "://" in include[1]:
                _add_local(found, line)
                continue
            other = posixpath.normpath(posixpath.join(posixpath.dirname(path), include[1]))
            if source.read_text(other) is None:
                raise BuildError(
                    f"{path}:{number}: the included file {other!r} does not exist, or is ignored"
                )
            if other not in seen:
                seen.add(other)
                pending.append(other)
    found.inputs |= seen
    return found


def _add_local(found: Dependencies, line: str) -> None:
    """Record the local file or directory that a requirement refers to, if there is one."""
    match = _LOCAL.match(line)
    if match is None:
        return
    path = match["path"]
    if match["option"] in ("-e", "--editable"):
        found.editable.add(_prefix(path))
    elif match["option"] or path[0] == "." or "/" in path or path.endswith((".whl", ".gz", ".zip")):
        found.inputs.add(path)


def _prefix(directory: str) -> str:
    normal = posixpath.normpath(re.sub(rf"^({APP_DIRECTORY}|\$\{{\w+\}})(/|$)", "./", directory))
    return "" if normal == "." else f"{normal}/"


def _has_package(source: Source, project: Pyproject) -> bool:
    """Whether the package that pyproject.toml describes exists. In many apps it does not."""
    name = project.get("project.name", "") or project.get("tool.poetry.name", "")
    module = re.sub(r"[-.]", "_", name).lower()
    starts = (f"{module}/", f"{module}.py", f"src/{module}/", f"src/{module}.py")
    declared = ("project.scripts", "tool.poetry.packages", "tool.setuptools", "tool.hatch.build")
    return any(map(project.has, declared)) or any(p.startswith(starts) for p in source.paths())


def editable_layout(source: Source, dependencies: Dependencies) -> list[str] | None:
    """Return the paths and metadata that decide the result of the editable installations.

    Return None if one of them runs a build step, which must then run in every build.
    """
    layout: list[str] = []
    for directory in sorted(dependencies.editable):
        project = Pyproject(source, directory)
        backend = project.get("build-system.build-backend", "setuptools")
        if (
            not backend.startswith(_PLAIN_BACKENDS)
            or directory.startswith("../")  # its files are not listed
            or first_path(source, *(directory + name for name in _BUILD_FILES))
            or any(map(project.has, _BUILD_STEPS))
        ):
            return None
        module = re.compile(rf"{re.escape(directory)}(src/)?[^/]+(\.py|/__init__\.py)")
        layout += sorted(filter(module.fullmatch, source.paths()))
        layout += (
            source.read_text(f"{directory}{n}") or "" for n in ("pyproject.toml", "setup.cfg")
        )
    return layout
