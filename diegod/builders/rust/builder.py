"""Detects Rust apps and plans their builds. `build.sh` does the work."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any, ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import (
    app_source,
    first_path,
    list_at,
    read_toml,
    table_at,
    text_at,
    value_at,
)
from diegod.builders.compiled import native_plan, web_executable
from diegod.builders.shell_scripts import plan_script
from diegod.builders.version_files import VersionPin, first_pin, version_pins
from diegod.contracts.builder import BaseImage, BuildError, BuildPlan, Detection, Source

_OUTPUT = "target/release"
_SERVERS = {"axum", "actix-web", "rocket", "warp", "poem", "salvo", "tide", "hyper", "loco-rs"}
_TOOLCHAIN_FILES = ("rust-toolchain", "rust-toolchain.toml")
_NAME = re.compile(r"\w[\w-]*", re.ASCII)
_NUMBER = r"(1\.\d{1,3}(?:\.\d{1,3})?)"

Manifest = dict[str, Any]


class RustBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "Cargo.toml": '[workspace]\nmembers = ["crates/*"]\n',
        "crates/web/Cargo.toml": '[package]\nname = "web"\n[dependencies]\naxum = "0.8"\n',
        "crates/web/src/main.rs": "fn main() {}\n",
        "rust-toolchain.toml": '[toolchain]\nchannel = "1.90"\n',
    }

    def detect(self, source: Source) -> Detection | None:
        if "Cargo.toml" not in source.paths():
            return None
        priority = priorities.LANGUAGE_FILE
        with suppress(BuildError):
            if executables := _executables(source):
                is_server = any(map(_is_server, executables.values()))
                priority = priorities.SERVER if is_server else priorities.PROGRAM
        return Detection("Cargo.toml", priority)

    def plan(self, source: Source) -> BuildPlan:
        executables = _executables(source)
        if not executables:
            raise BuildError(
                "Cargo.toml has no binary target, so there is nothing to run. Add src/main.rs"
            )
        notes: list[str] = []
        workspace = app_source(source).workspace
        workspace = workspace if workspace and workspace.cargo else None
        root = workspace.files if workspace else source
        version, toolchain = _toolchain(source, root, notes)
        is_locked = "Cargo.lock" in root.paths()
        if not is_locked:
            notes.append("There is no Cargo.lock, so versions can differ between builds.")
        commands = {name: _command(name, manifest) for name, manifest in executables.items()}
        servers = [name for name, manifest in executables.items() if _is_server(manifest)]
        preferred = [text_at(each, "package.default-run") for each in executables.values()]
        preferred += servers if len(servers) == 1 else []
        preferred.append(text_at(read_toml(source, "Cargo.toml"), "package.name"))
        plan = BuildPlan(
            summary=f"Rust {toolchain or ('stable' if version == '1' else version)}",
            build_image=BaseImage("rust", version),
            script=plan_script(
                "rust/build.sh",
                names=" ".join(commands),
                root=workspace.way_up if workspace else ".",
                toolchain=toolchain,
                is_locked="yes" if is_locked else "",
            ),
            environment={"ROCKET_ADDRESS": "0.0.0.0"},  # noqa: S104 - it listens on localhost
            processes=web_executable(source, commands, *preferred),
            notes=notes,
        )
        return native_plan(source, plan, "cargo", _OUTPUT, list(commands))


def _command(name: str, manifest: Manifest) -> str:
    port = "ROCKET_PORT=$PORT " if "rocket" in table_at(manifest, "dependencies") else ""
    return f"{port}{_OUTPUT}/{name}"


def _is_server(manifest: Manifest) -> bool:
    return not _SERVERS.isdisjoint(table_at(manifest, "dependencies"))


def _executables(source: Source) -> dict[str, Manifest]:
    """Return the manifest of each binary target's package."""
    top = read_toml(source, "Cargo.toml")
    manifests = {"": top}
    for path in sorted(path for path in source.paths() if path.endswith("/Cargo.toml")):
        directory = posixpath.dirname(path)
        if _is_member(top, directory):
            manifests[f"{directory}/"] = read_toml(source, path)
    return {
        name: manifest
        for prefix, manifest in manifests.items()
        for name in _binary_targets(source, prefix, manifest)
        if _NAME.fullmatch(name)
    }


def _is_member(top: Manifest, directory: str) -> bool:
    def is_listed(key: str) -> bool:
        patterns = (posixpath.normpath(str(each)) for each in list_at(top, f"workspace.{key}"))
        return any(
            fnmatchcase(directory, each) and directory.count("/") == each.count("/")
            for each in patterns
        )

    key = "default-members" if list_at(top, "workspace.default-members") else "members"
    return is_listed(key) and not is_listed("exclude")


def _binary_targets(source: Source, prefix: str, manifest: Manifest) -> Iterator[str]:
    """List the binary targets. Cargo skips a target that requires features."""
    declared = list_at(manifest, "bin")
    yield from (
        text_at(each, "name") for each in declared if not list_at(each, "required-features")
    )
    if "package" not in manifest or value_at(manifest, "package.autobins") is False:
        return
    taken = {text_at(each, key).removeprefix("./") for each in declared for key in ("name", "path")}
    automatic = re.compile(rf"{re.escape(prefix)}(src/main\.rs|src/bin/([^/]+)(?:/main)?\.rs)")
    for match in filter(None, map(automatic.fullmatch, sorted(source.paths()))):
        name = match[2] or text_at(manifest, "package.name")
        if taken.isdisjoint((name, match[1])):
            yield name


def _toolchain(source: Source, root: Source, notes: list[str]) -> tuple[str, str]:
    """Return the image's tag, and the toolchain that rustup must install, if any."""
    pins, has_targets = [], False
    files = source if first_path(source, *_TOOLCHAIN_FILES) else root
    for path in _TOOLCHAIN_FILES:
        text = (files.read_text(path) or "").strip()
        if "[" in text:
            settings = table_at(read_toml(files, path), "toolchain")
            text, has_targets = text_at(settings, "channel"), has_targets or "targets" in settings
        pins.append(VersionPin(text, path))
    pin = first_pin([*pins, *version_pins(source, "rust", ".rust-version")], notes)
    if pin is None:
        return "1", ""
    channel = pin.number(r"(stable|beta|nightly(?:-[\d-]{10})?|1(?:\.\d{1,3}){0,2})", "1.90")
    is_number = re.fullmatch(_NUMBER, channel) is not None
    needs_rustup = has_targets or not (is_number or channel in ("stable", "1"))
    return (channel if is_number else "1"), (channel if needs_rustup else "")
