"""The Git runner's image has only a part of diegod and of its libraries."""

import ast
from importlib.util import find_spec
from pathlib import Path

from diegod.deploy.git.runner_source import source_entries


def imports_at_start(module):
    """Return the modules of diegod that importing this one loads, whatever its package."""
    source = Path(find_spec(module).origin).read_text(encoding="utf-8")
    for node in ast.parse(source).body:
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("diegod."):
            yield node.module


def test_the_image_has_every_module_that_the_runner_imports():
    shipped = {each.name for each in source_entries([])}
    waiting, found = [f"diegod.git_runner.{each}" for each in ("deploy", "poll", "post")], set()
    while waiting:
        found.add(module := waiting.pop())
        waiting += {*imports_at_start(module)} - found - {*waiting}
    paths = {each.replace(".", "/") for each in found}
    assert "diegod/deploy/apps/pushing" in paths
    assert {each for each in paths if not {each, f"{each}.py"} & shipped} == set()
