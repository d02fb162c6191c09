"""Generates the table of Prometheus metrics, with their labels and help texts."""

import ast
from collections.abc import Iterator, Sequence

from diegod.telemetry.families import full_name

from . import comments
from .markdown import code, sentence, table

_SOURCES = (
    "diegod/telemetry/endpoint.py",
    "diegod/node/metrics/health.py",
    "diegod/node/metrics/cluster_metrics.py",
    "diegod/node/metrics/problem_metrics.py",
    "diegod/node/metrics/cell_metrics.py",
    "diegod/node/metrics/volume_metrics.py",
    "diegod/node/metrics/role_health.py",
)


def metrics() -> str:
    rows = {name: (code(name), labels, sentence(about)) for name, labels, about in _found()}
    return table(("metric", "labels", "description"), list(rows.values()))


def _found() -> Iterator[tuple[str, str, str]]:
    """Yield each metric's full name, labels and help text, from strings in or above its call."""
    for source in _SOURCES:
        for node in ast.walk(ast.parse((comments.ROOT / source).read_text(encoding="utf-8"))):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                yield from _in_function(node)


def _in_function(
    function: ast.FunctionDef | ast.AsyncFunctionDef,
) -> Iterator[tuple[str, str, str]]:
    named = {
        target.id: statement.value
        for statement in ast.walk(function)
        if isinstance(statement, ast.Assign)
        for target in statement.targets
        if isinstance(target, ast.Name)
    }

    def meant(given: ast.expr) -> ast.expr:
        return named.get(given.id, given) if isinstance(given, ast.Name) else given

    for node in ast.walk(function):
        called = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
        if isinstance(node, ast.Call) and (called == "Figure" or called.endswith(".histogram")):
            arguments = [meant(each) for each in node.args]
            name, about = (
                ast.literal_eval(arguments[0]),
                ast.literal_eval(arguments[-1 if len(arguments) == 2 else 2]),
            )
            yield full_name(name), _labels(arguments[3:]), about


def _labels(given: Sequence[ast.expr]) -> str:
    keys = given[0].keys if given and isinstance(given[0], ast.Dict) else ()
    return ", ".join(code(ast.literal_eval(key)) for key in keys if key is not None)
