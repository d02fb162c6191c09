"""Finds the name of the app that a command applies to."""

import re
import unicodedata
from pathlib import Path

from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation import name_rules

_NAME_LENGTH_MAX = 40


def app_name(given: str) -> str:
    """Return the given name, or else the name that `diegod push` uses in the current directory."""
    return given or _manifest_app_name() or directory_app_name(Path.cwd())


def valid_app_name(name: str) -> str:
    """Return the name, or raise DeployError."""
    for problem in name_rules.app_name("app name", name):
        raise DeployError(Reason.INVALID_REQUEST, str(problem))
    return name


def _manifest_app_name() -> str:
    flags = ManifestOptions()
    if (path := flags.path(Path())) is None:
        return ""
    manifest = flags.read(path)
    names = [each.name for each in manifest.applications]
    if len(names) > 1:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"{path} has several applications. Specify one: {', '.join(names)}",
        )
    if manifest.errors and not any(names):
        raise DeployError(
            Reason.INVALID_REQUEST, f"cannot read the app's name from {path}. Specify the name"
        )
    return "".join(names)


def directory_app_name(directory: Path) -> str:
    """Convert a directory's name to a valid app name: `My_Shop` becomes `my-shop`."""
    text = directory.resolve().name
    if directory.is_file():  # shop-1.2.jar
        text = re.sub(r"(-v?[0-9].*)?\.[jw]ar$", "", text)
    letters = "".join(
        c for c in unicodedata.normalize("NFKD", text) if not unicodedata.combining(c)
    )
    name = re.sub("[^a-z0-9]+", "-", letters.lower()).strip("-")[:_NAME_LENGTH_MAX].rstrip("-")
    if not name:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f'cannot derive an app name from the directory "{text}". Specify one',
        )
    return name
