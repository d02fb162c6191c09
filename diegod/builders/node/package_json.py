"""Reads the parts of package.json that a build depends on."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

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

    @property
    def build_script(self) -> str:
        """The name of the script that builds the app, or "" if there is none."""
        name = "heroku-postbuild" if "heroku-postbuild" in self.scripts else "build"
        return name if self.scripts.get(name, "").strip() else ""

    def depends_on(self, name: str) -> bool:
        return name in self.dependencies or name in self.dev_dependencies


def read_package(source: Source) -> Package:
    text = source.read_text("package.json")
    if text is None:
        raise BuildError("package.json is missing. Create it with `npm init`.")
    fields = _parse_object(text)
    main, manager = fields.get("main"), fields.get("packageManager", "")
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
    )


def _parse_object(text: str) -> dict[str, Any]:
    try:
        fields = json.loads(text, parse_int=float)
    except json.JSONDecodeError as error:
        raise BuildError(
            f"package.json:{error.lineno}:{error.colno}: invalid JSON ({error.msg}). "
            "JSON allows no comments and no trailing commas."
        ) from None
    except RecursionError:
        raise BuildError("package.json is nested too deeply. Remove the nested values.") from None
    if not isinstance(fields, dict):
        raise BuildError("package.json must contain a JSON object. Create one with `npm init`.")
    return fields


def _strings(fields: Mapping[str, Any], key: str) -> dict[str, str]:
    value = fields.get(key) or {}
    if not isinstance(value, dict):
        raise BuildError(f'package.json: "{key}" must be an object with strings as its values.')
    # Users write comments as lists under the key "//", and npm ignores them.
    return {name: text for name, text in value.items() if isinstance(text, str)}
