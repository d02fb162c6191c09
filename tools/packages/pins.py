"""Selects entries of requirements.lock. It needs only the standard library.

`python -m tools.packages.pins` prints those of the tools that build the package.
tests/repo/test_lock.py compares the lists with what the distributions require.
"""
# ruff: noqa: SIM905

import re
from collections.abc import Collection
from pathlib import Path

LOCK = Path(__file__).resolve().parents[2] / "requirements.lock"

#: The third-party packages that diegod and its backends need, directly or indirectly.
RUNTIME = frozenset(
    """
    aiohappyeyeballs aiohttp aiosignal annotated-doc apprise attrs authlib certifi cffi
    charset-normalizer click cronsim cryptography frozenlist googleapis-common-protos grpcio
    grpcio-health-checking grpcio-reflection idna joserfc lmdb markdown markdown-it-py mdurl
    multidict numpy oauthlib packaging pluggy prometheus-client propcache protobuf pycparser
    pygments pysyncobj pyyaml requests requests-oauthlib rich ruamel-yaml shellingham structlog
    tomlkit typer typing-extensions tzdata urllib3 yarl
    """.split()
)
BUILD = frozenset(
    "hatchling packaging pathspec pluggy setuptools tomlkit trove-classifiers".split()
)
#: These are built from their source, by the pinned setuptools.
WITHOUT_WHEEL = frozenset({"pysyncobj"})

_PIN = re.compile(r"^(?P<name>[a-z0-9._-]+)==.*(?:\n .*)*", re.MULTILINE)


def pins(wanted: Collection[str], lock: Path = LOCK) -> str:
    """Return the packages' lock entries with their hashes. Raise ValueError if one is missing.

    A package may have several entries, for different versions of Python.
    """
    found = [match for match in _PIN.finditer(lock.read_text("utf-8")) if match["name"] in wanted]
    if missing := set(wanted) - {match["name"] for match in found}:
        raise ValueError(f"{lock} lacks {', '.join(sorted(missing))}")
    return "\n".join(match[0] for match in found) + "\n"


if __name__ == "__main__":
    print(pins(BUILD), end="")
