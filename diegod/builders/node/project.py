"""Describes a Node.js project, and renders the script that installs and builds it."""

from dataclasses import dataclass

from diegod.builders.node.node_version import choose_node_tag
from diegod.builders.node.package_json import Package, read_package
from diegod.builders.node.package_managers import PackageManager, choose_package_manager
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.contracts.builder import BaseImage, Source


@dataclass(frozen=True)
class Project:
    package: Package
    manager: PackageManager
    image: BaseImage
    notes: list[str]

    @property
    def summary(self) -> str:
        return f"Node.js {self.image.version} with {self.manager.name}"

    def install_functions(self) -> str:
        """Return shell code that defines the functions of dependencies.sh for this project."""
        return shell_assignments(
            {
                "manager": self.manager.name,
                "manager_version": self.manager.version,
                "lock_file": self.manager.lock_file,
                "build_script": self.package.build_script,
                "inspect_js": read_script("node/inspect.cjs"),
            }
        ) + read_script("node/dependencies.sh")


def read_project(source: Source) -> Project:
    package = read_package(source)
    tag, version_notes = choose_node_tag(source, package)
    manager, manager_notes = choose_package_manager(source, package)
    return Project(package, manager, BaseImage("node", tag), version_notes + manager_notes)
