"""The documentation's links resolve, and its `console` blocks produce the output shown."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from _pytest.mark import ParameterSet

from tests.repo import console, tree

_LINK = re.compile(r"(?<!!)\[[^\]]*\]\((?P<target>[^)\s]+)\)")
_FENCE = re.compile(r"^[ \t]*(```|~~~).*?^[ \t]*\1", re.MULTILINE | re.DOTALL)


def prose(page: str) -> str:
    """Return the page without code blocks and code spans, where brackets are not links."""
    return re.sub(r"`[^`\n]*`", "", _FENCE.sub("", page))


def anchors(page: str) -> set[str]:
    """Return the link anchors of the page's headings."""
    headings = re.findall(r"^#+ +(.+?) *$", _FENCE.sub("", page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def dead_links(path: Path, root: Path = tree.ROOT) -> list[str]:
    page = path.read_text(encoding="utf-8")
    targets = [match["target"] for match in _LINK.finditer(prose(page))]
    return [target for target in targets if not _leads_somewhere(path, target, root)]


def _leads_somewhere(path: Path, target: str, root: Path) -> bool:
    if re.match(r"[a-z]+:", target):
        return True  # an external link; these tests do not use the network
    file, _, anchor = target.partition("#")
    linked = (path.parent / file).resolve() if file else path
    if not linked.exists() or root not in linked.parents:
        return False
    return not anchor or anchor in anchors(linked.read_text(encoding="utf-8"))


def test_a_dead_link_is_detected(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(
        "# A Name\n[a](#a-name) [b](#b) [c](gone.md) [d](https://example.com) `[e](x)` [f](../f)\n"
    )
    assert dead_links(page, tmp_path) == ["#b", "gone.md", "../f"]


def test_every_link_has_an_existing_target() -> None:
    dead = [f"{tree.name_of(path)}: {link}" for path in tree.pages() for link in dead_links(path)]
    assert dead == []


def test_the_readme_links_to_each_page_of_the_manual() -> None:
    found, waiting = set(), [tree.ROOT / "README.md"]
    while waiting:
        page = waiting.pop()
        found.add(page)
        for match in _LINK.finditer(prose(page.read_text(encoding="utf-8"))):
            linked = (page.parent / match["target"].partition("#")[0]).resolve()
            if linked.suffix == ".md" and linked not in [*found, *waiting]:
                waiting.append(linked)
    manual = {path for path in tree.pages() if tree.name_of(path).startswith("docs/")}
    assert sorted(map(tree.name_of, manual - found)) == []


def test_each_console_block_has_a_run_directive() -> None:
    unmarked = [
        f"{tree.name_of(path)}:{block.line}"
        for path in tree.pages()
        for block in blocks(path)
        if block.order is None
    ]
    assert unmarked == [], (
        "say above it <!-- run --> or <!-- not run: why -->: tests/repo/console.py"
    )


def blocks(path: Path) -> list[console.Block]:
    return console.blocks(path.read_text(encoding="utf-8"))


def pages_that_run() -> list[ParameterSet]:
    """List the pages to run. If one block needs root, the entire page runs as root."""
    return [
        pytest.param(path, id=tree.name_of(path), marks=list(marks_of(path)))
        for path in tree.pages()
        if any(block.is_run and not block.has("installed") for block in blocks(path))
    ]


def marks_of(path: Path) -> Iterator[pytest.MarkDecorator]:
    yield pytest.mark.long
    if path == tree.ROOT / "README.md":
        yield pytest.mark.ci
    if needs_root(path):
        yield pytest.mark.root


def needs_root(path: Path) -> bool:
    return any(block.has("root") for block in blocks(path))


@pytest.mark.cluster
@pytest.mark.timeout(300)
@pytest.mark.parametrize("path", pages_that_run())
def test_the_commands_of_a_page_produce_the_output_shown(path: Path, tmp_path, monkeypatch) -> None:
    """A page's `pip install` neither changes this environment nor uses an index."""
    pip = {"PIP_TARGET": tmp_path, "PIP_NO_INDEX": 1, "PIP_NO_BUILD_ISOLATION": 0}
    for name, value in {**pip, "PIP_ROOT_USER_ACTION": "ignore", "PYTHONPATH": tmp_path}.items():
        monkeypatch.setenv(name, str(value))
    scripts = tree.ROOT / ".venv" / "bin"
    console.run_page([block for block in blocks(path) if block.is_run], str(scripts))
