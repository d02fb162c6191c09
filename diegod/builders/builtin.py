"""The built-in builders, registered in the same way as those of a plugin."""

from collections.abc import Iterator

from diegod.contracts.builder import Builder
from diegod.plugins import BuilderPlugin, hookimpl


def _make_python() -> Builder:
    from diegod.builders.python.builder import PythonBuilder

    return PythonBuilder()


@hookimpl
def diegod_builders() -> Iterator[BuilderPlugin]:
    yield BuilderPlugin(
        name="python",
        interface_version="1.6",
        factory=_make_python,
        description="builds Python apps with pip, uv or Poetry",
        looks_for="requirements.txt, pyproject.toml, uv.lock, poetry.lock, main.py or app.py",
    )
