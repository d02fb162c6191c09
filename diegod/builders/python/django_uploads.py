"""Reports the uploads that a Django project may store in the container. Pure."""

import ast
import posixpath
import re
import warnings
from collections.abc import Iterator, Sequence

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.storage_advice import directory_advice, storage_note

_MODULE_VARIABLE = "DJANGO_SETTINGS_MODULE"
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


def upload_advice(app: AppSource, settings_paths: Sequence[str], top: str) -> Iterator[str]:
    """`top` is the directory of manage.py."""
    texts = [readable_text(app, path) for path in settings_paths]
    deployed = _deployed_settings(app, top)
    local = (x for x in texts if _MEDIA_ROOT.search(x) and not _is_always_remote(x, deployed))
    values = [value.strip() for text in local for value in _MEDIA_ROOT.findall(text)]
    if not values:
        return
    what = "Django stores uploads"
    if any("storages" in text for text in texts):
        what = f"Unless its settings select remote storage, {what}"
    value = (_MEDIA_ROOT.findall(deployed) or values)[0].strip()
    variable = next(iter(_VARIABLE.findall(value)), "")
    literal = _LITERAL_PATH.fullmatch(value)
    if path := literal[1] if literal else app.variables.get(variable):
        yield from directory_advice(app, what, posixpath.join(top, path))
    elif not app.volume_paths:
        yield f"{storage_note(app, what, '/data')} (and set MEDIA_ROOT to /data/media)"


def _deployed_settings(app: AppSource, top: str) -> str:
    """Return the text of the settings module that the server loads."""
    servers = sorted(path for path in app.paths() if path.endswith(("wsgi.py", "asgi.py")))
    text = "".join(readable_text(app, path) for path in servers)
    defaults = re.findall(rf"{_MODULE_VARIABLE}\W+([\w.]+)", text)
    module = app.variables.get(_MODULE_VARIABLE) or next(iter(defaults), "")
    return readable_text(app, posixpath.join(top, f"{module.replace('.', '/')}.py"))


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
