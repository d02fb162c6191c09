"""Reads the parts of package.json that a build depends on."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from diegod.builders.app_source import build_command, list_at, read_json, table_at, text_at
from diegod.builders.version_files import VersionPin
from diegod.contracts.builder import BuildError, Source


@dataclass(frozen=True)
class Package:
    main: str
    package_manager: str
    scripts: Mapping[str, str]
    engines: Mapping[str, str]
    dependencies: Mapping[str, str]
    dev_dependencies: Mapping[str, str]
    has_workspaces: bool
    pins: Mapping[str, list[VersionPin]]  # of Volta and devEngines, by tool
    build_command: str = ""  # of the manifest

    @property
    def is_built(self) -> bool:
        return bool(self.build_script or self.build_command)

    @property
    def build_script(self) -> str:
        """The name of the script that builds the app, or "" if there is none."""
        name = "heroku-postbuild" if "heroku-postbuild" in self.scripts else "build"
        return name if self.scripts.get(name, "").strip() else ""

    def depends_on(self, name: str) -> bool:
        return name in self.dependencies or name in self.dev_dependencies


def read_package(source: Source) -> Package:
    """Read package.json. A missing file has no values. Raises BuildError."""
    fields = read_json(source, "package.json")
    main, manager = fields.get("main") or fields.get("module"), fields.get("packageManager", "")
    if not isinstance(manager, str):
        raise BuildError('package.json: "packageManager" must be a string, such as "pnpm@10.4.1".')
    return Package(
        main=main if isinstance(main, str) else "",
        package_manager=manager,
        scripts=_strings(fields, "scripts"),
        engines=_strings(fields, "engines"),
        dependencies=_strings(fields, "dependencies"),
        dev_dependencies=_strings(fields, "devDependencies"),
        has_workspaces=bool(fields.get("workspaces")) or "pnpm-workspace.yaml" in source.paths(),
        pins=_tool_pins(fields),
        build_command=build_command(source),
    )


def _tool_pins(fields: Mapping[str, Any]) -> dict[str, list[VersionPin]]:
    pins = {
        name: [VersionPin(text, "package.json: volta")]
        for name, text in table_at(fields, "volta").items()
        if isinstance(text, str)
    }
    for key in ("devEngines.runtime", "devEngines.packageManager"):
        for each in list_at(fields, key) or [table_at(fields, key)]:
            pin = VersionPin(text_at(each, "version"), f"package.json: {key}")
            pins.setdefault(text_at(each, "name"), []).append(pin)
    return pins


def _strings(fields: Mapping[str, Any], key: str) -> dict[str, str]:
    value = fields.get(key) or {}
    if not isinstance(value, dict):
        raise BuildError(f'package.json: "{key}" must be an object with strings as its values.')
    # Users write comments as lists under the key "//", and npm ignores them.
    return {name: text for name, text in value.items() if isinstance(text, str)}
