"""Describes a Node.js project, and renders the script that installs and builds it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from diegod.builders.app_source import app_source, procfile_commands
from diegod.builders.commands import expanded_commands, program_name
from diegod.builders.node.node_version import VERSION_FILES, choose_node_tag
from diegod.builders.node.package_json import Package, read_package
from diegod.builders.node.package_managers import (
    PackageManager,
    choose_package_manager,
    selected_version,
)
from diegod.builders.shell_scripts import SHARED_SCRIPTS, read_script, shell_assignments
from diegod.builders.version_files import version_pins
from diegod.builders.workspace import WORKSPACE_DIRECTORY, needed_members
from diegod.builders.workspace_files import check_members
from diegod.contracts.builder import APP_DIRECTORY, BaseImage, Source

#: The directory of the image that has the package manager and its wrappers.
TOOLS = "/opt/diegod/node"
_OTHER_MANAGERS = {"pnpm": "pnpm@10", "yarn": "yarn@1"}
_HEROKU_SCRIPTS = {"heroku-prebuild", "heroku-cleanup"}


@dataclass(frozen=True)
class Project:
    package: Package
    manager: PackageManager
    image: BaseImage
    notes: list[str]
    bun: str  # the package to install, if a script runs Bun and it is not the package manager
    others: Sequence[str] = ()  # the other package managers that the manifest's command runs
    root: str = "."  # the directory with the lock file, relative to the app's
    root_package: Package | None = None  # of that directory, if it is a workspace's root
    #: The app and the members that it needs, relative to the root. Empty: install all members.
    members: Sequence[str] = ()
    built_members: Sequence[str] = ()  # those whose build script precedes the app's

    @property
    def summary(self) -> str:
        return f"Node.js {self.image.version} with {self.manager.name}"

    def install_functions(self) -> str:
        """Return shell code that defines the functions of dependencies.sh for this project."""
        scripts = (self.root_package or self.package).scripts
        return shell_assignments(
            {
                "project_root": self.root,
                "members": "\n".join(self.members),
                "built_members": "\n".join(self.built_members),
                "manager": self.manager.name,
                "manager_version": self.manager.version,
                "lock_file": self.manager.lock_file,
                "bun_spec": self.bun,
                "other_specs": " ".join(self.others),
                "build_script": self.package.build_script,
                "heroku_scripts": " ".join(sorted(scripts.keys() & _HEROKU_SCRIPTS)),
                "inspect_js": read_script("node/inspect.cjs"),
            }
        ) + "".join(map(read_script, (*SHARED_SCRIPTS, "node/dependencies.sh")))

    def server_script(self, *, retain_dev: bool, use: str = "server", installs: bool = True) -> str:
        """Return the build script.

        `use` is "server", or for an app in another language, "assets" or "processes". Without
        `installs`, the manifest's command installs the dependencies.
        """
        variables = {
            "use": use,
            "installs": "1" if installs else "",
            "tools": TOOLS,
            "retain_dev": "1" if retain_dev else "",
            "run_script_js": read_script("node/run_script.cjs"),
        }
        return (
            self.install_functions() + shell_assignments(variables) + read_script("node/server.sh")
        )


def read_project(source: Source, command: str = "", app: Source | None = None) -> Project:
    """`command` builds this project, although that is not the `app`, but a directory of it."""
    package, workspace = read_package(source), app_source(source).workspace
    workspace = workspace if workspace and workspace.node else None
    root = workspace.files if workspace else source
    shared = read_package(root)
    engines, pins = {**shared.engines, **package.engines}, {**shared.pins, **package.pins}
    pinning = app if app and not version_pins(source, "node", *VERSION_FILES) else source
    tag, notes = choose_node_tag(pinning, replace(package, engines=engines, pins=pins))
    manager, manager_notes = choose_package_manager(root, shared)
    command = command or package.build_command or f"npm run {package.build_script}"
    scripts = ("npm run start", "npm run postinstall", command)
    commands = expanded_commands(source, *scripts, *procfile_commands(source).values())
    bun = ""
    if manager.name != "bun" and {"bun", "bunx"} & set(map(program_name, commands)):
        bun = f"bun@{selected_version(source, package, 'bun') or 1}"
    used = {*map(program_name, expanded_commands(source, package.build_command))} - {manager.name}
    others = [spec for name, spec in _OTHER_MANAGERS.items() if name in used]
    project = Project(package, manager, BaseImage("node", tag), notes + manager_notes, bun, others)
    if workspace is None:
        return project
    check_members(workspace, manager)
    # The manifest's command replaces all build scripts, and can use any member.
    members = [] if package.build_command else needed_members(workspace.node, workspace.app)
    return replace(
        project,
        root=workspace.way_up,
        root_package=shared,
        members=[*filter(None, members)],
        built_members=[x for x in members[:-1] if x and workspace.node[x].has_build],
    )


def bin_directories(source: Source) -> str:
    """Return the directories of the packages' programs, for PATH."""
    roots = [APP_DIRECTORY, *[WORKSPACE_DIRECTORY] * bool(app_source(source).workspace)]
    return ":".join(f"{each}/node_modules/.bin" for each in roots)
