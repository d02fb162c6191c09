"""Recognizes projects that no built-in builder can build, so that none is tried. Pure."""

import re
from dataclasses import dataclass

from diegod.builders import priorities
from diegod.builders.app_source import first_path, readable_text
from diegod.contracts.builder import Source
from diegod.models.hints.invisible_characters import in_one_line

_LANGUAGES = {
    ".NET": r"([^/]+/){0,2}[^/]+\.(cs|fs|vb)proj|[^/]+\.(slnx?|runtimeconfig\.json)",
    "Elixir": r"mix\.exs",
    "Deno": r"deno\.(jsonc?|lock)",
    "Gleam": r"gleam\.toml",
    "Scala": r"build\.sbt",
    "Clojure": r"project\.clj|deps\.edn",
    "Haskell": r"stack\.yaml|[^/]+\.cabal",
    "Swift": r"Package\.swift",
    "Dart": r"pubspec\.yaml",
    "Crystal": r"shard\.yml",
}
#: Apps in other languages also have these files, for their native extensions.
_NATIVE = ("CMakeLists.txt", "meson.build", "build.zig")
#: Each site generator's configuration files, its command and its output directory.
_GENERATORS = {
    "Hugo": (("hugo.toml", "hugo.yaml", "config/_default/hugo.toml"), "hugo", "public"),
    "Jekyll": (("_config.yml",), "jekyll build", "_site"),
    "MkDocs": (("mkdocs.yml",), "mkdocs build", "site"),
    "Trunk": (("Trunk.toml",), "trunk build --release", "dist"),
}


@dataclass(frozen=True)
class UnsupportedProject:
    evidence: str
    message: str
    priority: int


def no_builder_message(language: str, evidence: str) -> str:
    return (
        f"no builder supports {language}, which this app needs ({in_one_line(evidence, 100)}). "
        "Add a Dockerfile, and push again"
    )


def unsupported_project(source: Source) -> UnsupportedProject | None:
    for language, pattern in _LANGUAGES.items():
        if path := min(filter(re.compile(pattern).fullmatch, source.paths()), default=""):
            message = no_builder_message(language, path)
            return UnsupportedProject(in_one_line(path, 100), message, priorities.UNSUPPORTED)
    if path := first_path(source, *_NATIVE):
        message = no_builder_message("C, C++ or Zig", path)
        return UnsupportedProject(path, message, priorities.UNSUPPORTED_TOOL)
    return _unbuilt_site(source)


def _unbuilt_site(source: Source) -> UnsupportedProject | None:
    page = readable_text(source, "index.html")
    found = {name: first_path(source, *files) for name, (files, _, _) in _GENERATORS.items()}
    if "baseURL" in readable_text(source, "config.toml"):
        found["Hugo"] = "config.toml"
    if "data-trunk" in page:
        found["Trunk"], priority = "index.html", priorities.UNSUPPORTED  # it has a src/main.rs
    elif page.startswith("---\n") or not first_path(source, "index.html", "public/index.html"):
        priority = priorities.UNSUPPORTED_TOOL
    else:
        return None
    for name, (_, command, output) in _GENERATORS.items():
        if found[name]:
            return UnsupportedProject(
                found[name],
                f"this is the source of a {name} site ({found[name]}), and no builder runs {name}. "
                f"Run `{command}`, and then `diegod push {output} --name APP`. Or set "
                "`build.builder: static` and `build.command` in manifest.yml, or add a Dockerfile",
                priority,
            )
    return None
