"""Every file and module that a page mentions exists.

Examples are `rpc/methods.py` and `diegod.models.schedules.cron`.
"""

import re
from collections.abc import Iterator
from functools import cache

import pytest

from tests.repo import tree
from tests.repo.sources import module_docstring

_CODE = re.compile(r"`([^`\n]+)`")
_FILE = re.compile(r"[\w./*-]*\w\.(?:py|proto|sh)")
_FOLDER = re.compile(r"[\w*-]+(?:/[\w*-]+)+/?")
_MODULE = re.compile(r"(diegod(?!\.toml|\.slice)(?:_[a-z]+)?(?:\.\w+)+)")
#: A stricter pattern that also applies in code blocks, where other text resembles directories.
_IN_BLOCKS = re.compile(r"(?<![\w./~-])(?:diegod|tests|tools|plugins)/[\w./-]+\.(?:py|proto|sh)\b")


@cache
def paths() -> str:
    """Return every file and directory of the repository, one per line."""
    files = [tree.name_of(path) for path in tree.all_files()]
    folders = {name[: match.start()] for name in files for match in re.finditer("/", name)}
    return "\n".join(f"/{name}" for name in [*files, *sorted(folders)])


def unknown_names(page: str) -> list[str]:
    """Return the files and modules that a page mentions but that do not exist.

    A path may be relative to any directory, such as `core/cluster/leases.py`.
    """
    spans = _CODE.findall(re.sub(r"^```.*?^```", "", page, flags=re.DOTALL | re.MULTILINE))
    named = [span for span in spans if _FILE.fullmatch(span) or _is_folder(span)]
    named += _IN_BLOCKS.findall(page)
    missing = [name for name in named if not _is_there(name)]
    modules = [match[1] for span in spans if (match := _MODULE.fullmatch(span))]
    return sorted({*missing, *(name for name in modules if not _is_importable(name))})


def _is_folder(span: str) -> bool:
    """Whether the span is a path whose first component is a directory of the repository."""
    if span.rpartition("/")[2].isdecimal():  # an instance, such as db/0
        return False
    return _FOLDER.fullmatch(span) is not None and _is_there(span.partition("/")[0])


def _is_there(name: str) -> bool:
    pattern = re.escape(name.rstrip("/")).replace(r"\*", "[^/\n]*")
    return re.search(rf"/{pattern}$", paths(), re.MULTILINE) is not None


def _is_importable(name: str) -> bool:
    """Whether the name is a module, a package, or something that one defines or exports."""
    return any(_defines(module, rest) for module, rest in _split(name))


def _split(name: str) -> Iterator[tuple[str, list[str]]]:
    words = name.split(".")
    return (("/".join(words[:size]), words[size:]) for size in range(len(words), 0, -1))


def _defines(module: str, names: list[str]) -> bool:
    if not names:
        return _is_there(f"{module}.py") or _is_there(module)
    for path in (f"{module}.py", f"{module}/__init__.py"):
        found = [tree.ROOT / path, *tree.ROOT.glob(f"plugins/*/{path}")]
        if any(file.exists() and re.search(rf"\b{names[0]}\b", file.read_text()) for file in found):
            return True
    return False


def test_each_file_and_module_that_a_module_docstring_names_exists() -> None:
    docstrings = {
        tree.name_of(path): module_docstring(path) or "" for path in tree.product_modules()
    }
    missing = {name: found for name, text in docstrings.items() if (found := unknown_names(text))}
    assert missing == {}


def test_each_file_and_module_that_a_page_names_exists() -> None:
    missing = {
        tree.name_of(path): found
        for path in tree.pages()
        if (found := unknown_names(path.read_text(encoding="utf-8")))
    }
    assert missing == {}


@pytest.mark.parametrize(
    "span",
    ["rpc/methodz.py", "gone.py", "diegod/gone", "diegod.models.gone", "diegod.rpc.methods.Gone"],
)
def test_a_missing_file_or_module_is_detected(span: str) -> None:
    assert unknown_names(f"Look at `{span}`.") == [span]


@pytest.mark.parametrize(
    "span",
    [
        "rpc/dialer.py",
        "cli/lrp",
        "tests/unit/models/test_*.py",
        "diegod.models",
        "diegod.client.Client",
        "diegod.rpc.methods.METHODS",
        "diegod_runc.rootfs",
        "application/json",
        "/etc/diegod/diegod.toml",
    ],
)
def test_existing_and_unrelated_names_are_not_reported(span: str) -> None:
    assert unknown_names(f"Look at `{span}`.") == []


def test_a_path_in_a_code_block_is_checked() -> None:
    assert unknown_names("```sh\ncat tools/gone.sh ~/diegod/x.py\n```\n") == ["tools/gone.sh"]
