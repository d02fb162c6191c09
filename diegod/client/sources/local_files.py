"""Recognizes the files that belong to the developer's machine and are not uploaded by default."""

import os
import re
from enum import Enum, auto
from pathlib import Path

from diegod.models import limits
from diegod.world.text_files import optional_text

_VERSION_CONTROL = frozenset({".git", ".hg", ".svn", ".jj", "_darcs"})
_CLUTTER = frozenset({"__pycache__", ".DS_Store", ".mypy_cache", ".pytest_cache", ".ruff_cache"})
TEMPLATE_SUFFIXES = (".example", ".sample", ".template", ".dist", ".defaults", ".schema")
_PRIVATE_NAME = re.compile(
    r"(?i).*(secret|credential|password).*|\.?env\..*|id_(rsa|ecdsa|ed25519)"
    r"|\.(npmrc|netrc|pypirc|ssh|aws|kube|docker|terraform)|auth\.json|local_settings\.py|data|logs?"
    r"|.*\.(env|pem|key|p12|pfx|jks|keystore|tfstate|tfvars|sqlite3?|db|dump|sql(\.gz)?|log|bak)"
    r"|.*\.local(\.\w+)?"
)
#: Front-end tools copy variables with these prefixes into the code that browsers download.
_PUBLIC_LINE = re.compile(
    r"\s*(#.*|(export\s+)?"
    r"((VITE|(NEXT_|NUXT_|EXPO_)?PUBLIC|REACT_APP|VUE_APP|GATSBY)_\w+|NODE_ENV|GENERATE_SOURCEMAP)"
    r"\s*=.*)?"
)


class LocalKind(Enum):
    VERSION_CONTROL = auto()
    VARIABLES = auto()
    DEPENDENCIES = auto()  # they were installed for another system
    CLUTTER = auto()


def local_kind(name: str, path: str, is_directory: bool) -> LocalKind | None:
    """Classify the entry at the local `path`. Return None for an ordinary file or directory."""
    if name in _VERSION_CONTROL:
        return LocalKind.VERSION_CONTROL
    if name in _CLUTTER:
        return LocalKind.CLUTTER
    if name == "node_modules" or (is_directory and _is_virtualenv(path)):
        return LocalKind.DEPENDENCIES
    if not is_directory and _has_local_variables(name.lower(), path):
        return LocalKind.VARIABLES
    return None


def may_be_private(name: str) -> bool:
    """Whether the name is typical of credentials or of local data."""
    return _PRIVATE_NAME.fullmatch(name) is not None


def can_be_included(name: str) -> bool:
    """Whether a negated pattern can override `local_kind`."""
    return name.lower() != ".env" and name not in _VERSION_CONTROL


def is_symfony_defaults(path: Path) -> bool:
    """Whether this is a Symfony app's .env or .env.prod file.

    Symfony apps commit these files, and store local values and secrets in .env.local.
    """
    if path.name not in (".env", ".env.prod"):
        return False
    composer = optional_text(path.with_name("composer.json"), limits.IGNORE_FILE_BYTES_MAX)
    return '"symfony/framework-bundle"' in (composer or "")


def _is_virtualenv(path: str) -> bool:
    return any(os.path.exists(os.path.join(path, each)) for each in ("pyvenv.cfg", "conda-meta"))


def _has_local_variables(name: str, path: str) -> bool:
    if name == ".env.production":
        return not _is_public(Path(path))
    if name.startswith(".env."):
        return not name.endswith(TEMPLATE_SUFFIXES)
    return name in (".env", ".envrc")


def _is_public(path: Path) -> bool:
    text = optional_text(path, limits.IGNORE_FILE_BYTES_MAX)
    return text is not None and all(_PUBLIC_LINE.fullmatch(line) for line in text.split("\n"))
