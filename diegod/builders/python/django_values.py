"""Computes the Django settings that an app runs with, without running its code. Pure.

It follows assignments, imports, conditions, paths and environment variables. Every other result is
UNKNOWN, so the advice about that setting is a guess.
"""

import ast
import posixpath
import re
import warnings
from collections.abc import Sequence
from typing import Any

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.storage_advice import container_path

UNKNOWN: Any = object()
#: A key of a database's settings: the variable that its URL is read from.
URL_VARIABLE = "url variable"

_MODULE_VARIABLE = "DJANGO_SETTINGS_MODULE"
_SAME_PATH = re.compile(r"str|(pathlib\.)?Path|.*\.(resolve|absolute|abspath|realpath|as_posix)")
_LOOKUP = re.compile(r"(os\.)?(getenv|environ\.get)|env(\.str)?|(decouple\.)?config")
_URL_LOOKUP = re.compile(r"env\.(db|db_url|dj_db_url)|\w+\.config")


def deployed_module(app: AppSource, top: str) -> str:
    """Return the path of the settings that the server loads. `top` is manage.py's directory."""
    servers = sorted(path for path in app.paths() if path.endswith(("wsgi.py", "asgi.py")))
    text = "".join(readable_text(app, path) for path in servers)
    default = next(iter(re.findall(rf"{_MODULE_VARIABLE}\W+([\w.]+)", text)), "")
    return _module_file(app, top, app.variables.get(_MODULE_VARIABLE, default))


def deployed_values(app: AppSource, top: str) -> dict[str, Any]:
    settings = _Settings(app, top)
    try:
        with warnings.catch_warnings(action="ignore"):
            settings.load(deployed_module(app, top))
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return {}  # the app can use a later Python than this one
    return settings.values


def _module_file(app: AppSource, directory: str, module: str) -> str:
    stem = posixpath.normpath(posixpath.join(directory, module.replace(".", "/")))
    return next((x for x in (f"{stem}.py", f"{stem}/__init__.py") if x in app.paths()), "")


class _Settings:
    def __init__(self, app: AppSource, top: str) -> None:
        self._app, self._top = app, top
        self._loaded = {""}
        self.values: dict[str, Any] = {}

    def load(self, path: str) -> None:
        if path not in self._loaded:
            self._loaded.add(path)
            self._run(ast.parse(readable_text(self._app, path)).body, path)

    def _run(self, statements: Sequence[ast.stmt], path: str) -> None:
        for each in statements:
            self.values["__file__"] = container_path(self._app, path)
            match each:
                case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
                    self.values[name] = self._value(value)
                case ast.Assign([ast.Subscript(owner, ast.Constant(key))], value) if isinstance(
                    table := self._value(owner), dict
                ):
                    table[key] = self._value(value)
                case ast.If(test, body, other) if (holds := self._value(test)) is not UNKNOWN:
                    self._run(body if holds else other, path)
                case ast.ImportFrom() as found:
                    self.load(self._imported(found, path))
                case ast.Try([ast.ImportFrom() as found]):  # such as optional local settings
                    self.load(self._imported(found, path))
                case ast.Expr(ast.Call(ast.Attribute(_, "update"), [x])) if self._value(x) == {}:
                    pass
                case _:
                    self._forget(each)

    def _imported(self, statement: ast.ImportFrom, path: str) -> str:
        directory = path + "/.." * statement.level if statement.level else self._top
        return _module_file(self._app, directory, statement.module or "")

    def _forget(self, statement: ast.stmt) -> None:
        """Mark each setting that the statement can change."""
        for node in ast.walk(statement):
            match node:
                case ast.Name("locals" | "globals" | "exec" | "include") | ast.alias("*"):
                    self.values = dict.fromkeys([*self.values, "STORAGES"], UNKNOWN)
                case ast.Name(name, ast.Store()):
                    self.values[name] = UNKNOWN
                case ast.Name(name) if isinstance(self.values.get(name), dict):
                    self.values[name] = UNKNOWN

    def _value(self, node: ast.expr | None) -> Any:
        match node:
            case ast.Constant(value):
                return value
            case ast.Name(name):
                return self.values.get(name, UNKNOWN)
            case ast.FormattedValue(inner):
                return self._value(inner)
            case ast.Dict(keys, values) if all(isinstance(x, ast.Constant) for x in keys):
                return dict(zip(map(self._value, keys), map(self._value, values), strict=True))
            case ast.JoinedStr(parts):
                return self._text("".join, parts)
            case ast.BinOp(left, ast.Add(), right):
                return self._text("".join, [left, right])
            case ast.BinOp(left, ast.Div(), right):
                return self._text(_joined, [left, right])
            case ast.Attribute(inner, "parent"):
                return self._text(_parent, [inner])
            case ast.Call():
                return self._result(node)
        return self._choice(node)

    def _choice(self, node: ast.expr | None) -> Any:
        match node:
            case ast.Compare(ast.Constant(name), [ast.In()], [ast.Attribute(_, "environ")]):
                return name in self._app.variables or self._variable(name, False)
            case ast.Subscript(ast.Attribute(_, "environ"), ast.Constant(name)):
                return self._variable(name, UNKNOWN)
            case ast.Subscript(owner, ast.Constant(key)) if isinstance(
                x := self._value(owner), dict
            ):
                return x.get(key, UNKNOWN)
            case ast.IfExp(test, body, other) if (holds := self._value(test)) is not UNKNOWN:
                return self._value(body if holds else other)
            case ast.BoolOp(ast.Or(), [first, second]):
                return self._value(first) or self._value(second)
        return UNKNOWN

    def _result(self, call: ast.Call) -> Any:
        function, arguments = ast.unparse(call.func), call.args
        given = {each.arg: self._value(each.value) for each in call.keywords}
        first, second, *_ = *map(self._value, arguments), None, None
        if _SAME_PATH.fullmatch(function) and len(arguments) < 2:
            is_method = isinstance(call.func, ast.Attribute) and not arguments
            return self._value(getattr(call.func, "value", None)) if is_method else first
        if function.endswith(("path.join", "path.dirname")) and arguments:
            return self._text(_joined if function.endswith("join") else _parent, arguments)
        if _LOOKUP.fullmatch(function) and arguments and "cast" not in given:
            if len(arguments) == 1 and not function.endswith(("getenv", ".get")):
                second = UNKNOWN  # the library can have its own defaults
            return self._variable(first, given.get("default", second))
        if _URL_LOOKUP.fullmatch(function):
            name = first or given.get("env", "DATABASE_URL")
            return _database(self._variable(name, given.get("default", second)), name)
        return _database(first, "") if function == "dj_database_url.parse" else UNKNOWN

    def _text(self, combine: Any, nodes: Sequence[ast.expr]) -> Any:
        parts = [*map(self._value, nodes)]
        return combine(parts) if all(isinstance(each, str) for each in parts) else UNKNOWN

    def _variable(self, name: Any, default: Any) -> Any:
        if not isinstance(name, str):
            return UNKNOWN
        if name in self._app.variables:
            return self._app.variables[name] or UNKNOWN  # a secret
        has_file = any(posixpath.basename(path) == ".env" for path in self._app.paths())
        return UNKNOWN if has_file else default


def _joined(parts: list[str]) -> str:
    return posixpath.join(*parts)


def _parent(parts: list[str]) -> str:
    return posixpath.dirname(parts[0])


def _database(url: Any, variable: str) -> Any:
    if url is None:
        return {}
    if not isinstance(url, str) or not url.startswith("sqlite://"):
        return UNKNOWN
    file = url.removeprefix("sqlite://").removeprefix("/").partition("?")[0]
    return {"ENGINE": "django.db.backends.sqlite3", "NAME": file, URL_VARIABLE: variable}
