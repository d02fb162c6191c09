"""The built-in builders, registered in the same way as those of a plugin."""

from collections.abc import Iterator
from functools import partial
from importlib import import_module

from diegod.contracts.builder import Builder
from diegod.plugins import BuilderPlugin, hookimpl

#: What each builder builds, and the files that it looks for.
_BUILDERS = {
    "python": (
        "Python apps with pip, uv, Poetry or Pipenv",
        "requirements.txt, pyproject.toml, Pipfile, main.py or app.py",
    ),
    "node": ("Node.js apps with npm, pnpm, Yarn or Bun", "package.json"),
    "go": ("Go apps", "go.mod or go.work"),
    "java": ("Java apps with Maven or Gradle", "pom.xml, build.gradle or an executable jar"),
    "ruby": ("Ruby apps with Bundler", "Gemfile or config.ru"),
    "php": ("PHP apps with Composer, and serves them with Apache", "composer.json or PHP files"),
    "rust": ("Rust apps with Cargo", "Cargo.toml"),
    "static": (
        "static sites, and serves them with nginx",
        "index.html, Staticfile, or a package.json that builds a site",
    ),
}


NAMES = tuple(_BUILDERS)


def _make(name: str) -> Builder:
    """Import and create a builder. The import is lazy, because only a push needs it."""
    module = import_module(f"diegod.builders.{name}.builder")
    builder: Builder = getattr(module, f"{name.capitalize()}Builder")()
    return builder


@hookimpl
def diegod_builders() -> Iterator[BuilderPlugin]:
    for name, (builds, files) in _BUILDERS.items():
        yield BuilderPlugin(name, "1.9", partial(_make, name), f"builds {builds}", looks_for=files)
