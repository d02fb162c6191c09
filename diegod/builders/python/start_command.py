"""Detects the usual start command of a Django, FastAPI, Flask or plain Python app."""

import re
from dataclasses import dataclass

from diegod.contracts.builder import BuildError, Source

_GUNICORN = "gunicorn {} --bind 0.0.0.0:$PORT"
_UVICORN = "uvicorn {} --host 0.0.0.0 --port $PORT"
_MODULES = ("main", "app", "wsgi", "asgi", "server", "application", "api", "__init__")
_ENTRY = re.compile(rf"(src/)?([A-Za-z_]\w*/)?({'|'.join(_MODULES)})\.py", re.ASCII)
_OTHER_MODULE = re.compile(r"(?!test|conftest)[A-Za-z]\w*\.py", re.ASCII)
_INSTANCE = re.compile(
    r"^(\w+) *(?::[^=\n]+)?= *(?:\w+\.)?(Flask|FastAPI|Starlette|Quart|create_app)\(", re.M | re.A
)
_FACTORY = re.compile(r"^def (create_app|make_app)\(", re.MULTILINE)
_ASGI = re.compile(r"^(?:from|import) (?:fastapi|starlette|quart)\b", re.MULTILINE)
_SETTINGS = re.compile(r"DJANGO_SETTINGS_MODULE['\"]\s*,\s*['\"]([\w.]+)['\"]", re.ASCII)


@dataclass(frozen=True)
class StartCommand:
    command: str
    origin: str  # the file that it was derived from
    server: str = ""  # the package that provides the command


def readable_text(source: Source, path: str) -> str:
    """Return "" for a file that is missing or unreadable. Detection only guesses."""
    try:
        return source.read_text(path) or ""
    except BuildError:
        return ""


def django_package(source: Source) -> str | None:
    """Return the package of a Django project's settings, or None if it is not such a project."""
    manage = readable_text(source, "manage.py")
    if match := _SETTINGS.search(manage):
        return match[1].partition(".settings")[0]
    return "" if "django" in manage else None


def start_command(source: Source) -> StartCommand | None:
    package = django_package(source)
    if package is not None:
        return _django(source, package)
    entries = sorted(
        (path for path in source.paths() if _ENTRY.fullmatch(path) and not path.startswith("test")),
        key=lambda path: (path.count("/"), _MODULES.index(path.rpartition("/")[2][:-3]), path),
    )
    for path in entries:
        if path != "__init__.py" and (found := _framework(source, path)):
            return found
    for path in ("main.py", "app.py", "server.py"):
        if path in source.paths():
            return StartCommand(f"python {path}", path)
    others = filter(_OTHER_MODULE.fullmatch, source.paths())
    apps = [found for path in others if (found := _framework(source, path))]
    return apps[0] if len(apps) == 1 else None


def _django(source: Source, package: str) -> StartCommand | None:
    for name, command, server in (("wsgi", _GUNICORN, "gunicorn"), ("asgi", _UVICORN, "uvicorn")):
        pattern = re.compile(rf"(\w+/)+{name}\.py", re.ASCII)
        expected = f"{package.replace('.', '/')}/{name}.py"
        paths = sorted(filter(pattern.fullmatch, source.paths()))
        if paths:
            module = (expected if expected in paths else paths[0])[:-3].replace("/", ".")
            return StartCommand(command.format(f"{module}:application"), "manage.py", server)
    return None


def _framework(source: Source, path: str) -> StartCommand | None:
    text = readable_text(source, path)
    instance, factory = _INSTANCE.search(text), _FACTORY.search(text)
    match = instance or factory
    if match is None:
        return None
    module = path.removeprefix("src/")[:-3].removesuffix("/__init__").replace("/", ".")
    target, in_src = f"{module}:{match[1]}", path.startswith("src/")
    if _is_asgi(source, text):
        options = ("" if instance else " --factory") + (" --app-dir src" if in_src else "")
        return StartCommand(_UVICORN.format(target) + options, path, "uvicorn")
    if not instance and "flask" not in text.lower():
        return None
    command = _GUNICORN.format(target if instance else f"'{target}()'")
    return StartCommand(command + (" --pythonpath src" if in_src else ""), path, "gunicorn")


def _is_asgi(source: Source, module_text: str) -> bool:
    """A module that only calls a factory does not import its framework."""
    if _ASGI.search(module_text):
        return True
    listed = "\n".join(readable_text(source, p) for p in ("requirements.txt", "pyproject.toml"))
    names = set(re.findall(r"\b(fastapi|starlette|quart|flask)\b", listed.lower()))
    return bool(names) and "flask" not in names and "flask" not in module_text
