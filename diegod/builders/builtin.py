"""The built-in builders, registered in the same way as those of a plugin."""

from collections.abc import Iterator

from diegod.contracts.builder import Builder
from diegod.plugins import BuilderPlugin, hookimpl


def _make_python() -> Builder:
    from diegod.builders.python.builder import PythonBuilder

    return PythonBuilder()


def _make_node() -> Builder:
    from diegod.builders.node.builder import NodeBuilder

    return NodeBuilder()


def _make_static() -> Builder:
    from diegod.builders.static.builder import StaticBuilder

    return StaticBuilder()


@hookimpl
def diegod_builders() -> Iterator[BuilderPlugin]:
    yield BuilderPlugin(
        name="python",
        interface_version="1.6",
        factory=_make_python,
        description="builds Python apps with pip, uv or Poetry",
        looks_for="requirements.txt, pyproject.toml, uv.lock, poetry.lock, main.py or app.py",
    )
    yield BuilderPlugin(
        name="node",
        interface_version="1.6",
        factory=_make_node,
        description="builds Node.js apps with npm, pnpm or Yarn",
        looks_for="package.json",
    )
    yield BuilderPlugin(
        name="static",
        interface_version="1.6",
        factory=_make_static,
        description="builds static sites, and serves them with nginx",
        looks_for="index.html, Staticfile, or a package.json that builds a site",
    )
