"""Reports a lock file whose compiled packages are older than the build's Python."""

import re
from collections.abc import Iterator

from diegod.builders.guesses import guess
from diegod.builders.python.dependencies import Dependencies
from diegod.builders.python.pyproject import package_name
from diegod.builders.python.versions import PythonVersion

_WHEEL = re.compile(r'["/]([\w.]+)-[\w.!+]+-(?:cp|py2\.py|py)3(\d{0,2})-(\w+)-(?:manylinux|any\.)')
#: A dependency that only some versions of Python need, as Poetry and uv write it.
_CONDITIONAL = re.compile(r'(?m)^(?: *\{ name = )?"?([\w.-]+)"?[ ,].{0,200}python\w*_version <')
_LISTED_MAX = 3


def missing_wheels(dependencies: Dependencies, version: PythonVersion) -> Iterator[str]:
    """An old package often cannot be compiled for a new Python, and the error does not say so."""
    if version.origin not in ("", "pyproject.toml"):  # the user has chosen it
        return
    minor, newest = int(version.number.split(".")[1]), dict[str, int]()
    for name, built_for, abi in _WHEEL.findall(dependencies.text):
        supported = int(built_for) if built_for and abi.startswith("cp") else minor
        newest[package_name(name)] = max(supported, newest.get(package_name(name), 0))
    conditional = {*map(package_name, _CONDITIONAL.findall(dependencies.text))}
    old = sorted((v, k) for k, v in newest.items() if v < minor and k not in conditional)
    if old:
        names = ", ".join(name for _, name in old[:_LISTED_MAX])
        yield guess(
            f"{dependencies.origin} has no wheels for Python {version.number} of {names}"
            f"{' and others' * (len(old) > _LISTED_MAX)}, so the build compiles them. If that "
            f"fails, write 3.{old[0][0]} into .python-version, or set "
            f"`build.base-image: python:3.{old[0][0]}` in manifest.yml."
        )
