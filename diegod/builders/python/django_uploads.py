"""Reports the uploads that a Django project may store in the container. Pure."""

import ast
import posixpath
import re
import warnings
from collections.abc import Iterator, Sequence
from typing import Any

from diegod.builders.app_source import AppSource, readable_text, table_at, text_at
from diegod.builders.python.django_values import deployed_module
from diegod.builders.storage_advice import container_path, holds_code, is_in_volume, storage_advice

_LOCAL = "django.core.files.storage.FileSystemStorage"
_MEDIA_ROOT = re.compile(r"(?m)^[ \t]*MEDIA_ROOT *(?::[^=\n]*)?= *([^#\r\n]*)")
_VARIABLE = re.compile(r"""(?:env\w*|get|config|env\.\w+)[(\[]["']([A-Z_]+)["']""")
_LITERAL_PATH = re.compile(
    r"""(?:(?:os\.path\.join\(|str\()?BASE_DIR *[/,] *)?["']([\w/-]+)["']\)?"""
)
#: These two match the output of `ast.unparse`. The storage of static files is irrelevant.
_SETS_STORAGE = re.compile(
    r"DEFAULT_FILE_STORAGE =|STORAGES(\['default'\](\['BACKEND'\])?)? \|?=|STORAGES\.update"
)
_SETS_REMOTE_STORAGE = re.compile(
    r"(DEFAULT_FILE_STORAGE = |STORAGES.*'default'(\]\['BACKEND'\] = |(: |\] = )\{'BACKEND': ))"
    r"'storages\.backends\."
)


def upload_advice(
    app: AppSource, settings_paths: Sequence[str], top: str, values: dict[str, Any]
) -> Iterator[str]:
    """`top` is the directory of manage.py. `values` has the settings that the app runs with."""
    what, edit = "Django stores uploads", "set MEDIA_ROOT to /data/media"
    root = text_at(values, "MEDIA_ROOT")
    if is_named := bool(root) and _is_local(values):
        texts = []
    else:
        texts = [readable_text(app, path) for path in settings_paths]
        deployed = readable_text(app, deployed_module(app, top))
        local = (x for x in texts if _MEDIA_ROOT.search(x) and not _is_always_remote(x, deployed))
        if not (found := [value for text in local for value in _MEDIA_ROOT.findall(text)]):
            return
        root = root or _likely_root(app, (_MEDIA_ROOT.findall(deployed) or found)[0].strip())
    if any("storages" in text for text in texts):
        what = f"Unless its settings select remote storage, {what}"
    path = container_path(app, posixpath.join(top, root))
    if root and not holds_code(app, path):
        directory = path.removeprefix(f"{app.directory}/")
        yield from storage_advice(app, what, directory, is_named=is_named)
    elif not (is_in_volume(app, path) if root else app.volume_paths):
        yield from storage_advice(app, what, "/data", is_named=is_named, edit=edit)


def _is_local(values: dict[str, Any]) -> bool:
    backends = [values.get("DEFAULT_FILE_STORAGE", _LOCAL)]
    if "STORAGES" in values:
        has_location = "OPTIONS" in table_at(values, "STORAGES.default")
        backends.append("" if has_location else text_at(values, "STORAGES.default.BACKEND"))
    return all(each == _LOCAL for each in backends)


def _likely_root(app: AppSource, expression: str) -> str:
    if literal := _LITERAL_PATH.fullmatch(expression):
        return literal[1]
    return app.variables.get(next(iter(_VARIABLE.findall(expression)), ""), "")


def _is_always_remote(*modules: str) -> bool:
    """Whether the last statement that sets the default storage is remote, and has no condition."""
    try:
        with warnings.catch_warnings(action="ignore"):
            statements = [each for text in modules for each in ast.parse(text).body]
        for statement in reversed(statements):
            if _SETS_STORAGE.search(code := ast.unparse(statement)):
                has_choice = any(map(_chooses_backend, ast.walk(statement)))
                return bool(_SETS_REMOTE_STORAGE.match(code)) and not has_choice
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return False  # the app can use a later Python than this one
    return False


def _chooses_backend(node: ast.AST) -> bool:
    return isinstance(node, ast.IfExp) and "storages.backends" in ast.unparse(node)
