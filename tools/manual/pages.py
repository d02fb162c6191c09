"""Converts the repository's Markdown to the generator's dialect, and reads the navigation."""

import posixpath
import re
from typing import TypeAlias

Navigation: TypeAlias = list[dict[str, "str | Navigation"]]

_DIAGRAM = re.compile(r"^```mermaid\n.*?^```\n", re.MULTILINE | re.DOTALL)
_ITEM = re.compile(r"(- |\d+\. )")
_ENTRY = re.compile(r"^(?:(##+) (.*)|- \[(.*)\]\((.*)\))$", re.MULTILINE)


def convert(page: str) -> str:
    """Adapt lists to Python-Markdown, and omit diagrams, which need a CDN.

    The content of an item needs four spaces, and an item with several blocks a blank line after it.
    """
    lines: list[str] = []
    padding, in_code, has_blocks = "", False, False
    for line in _DIAGRAM.sub("", page).splitlines():
        if line[:1].strip() and not in_code:
            if padding and has_blocks:
                lines.append("")
            item = _ITEM.match(line)
            padding, has_blocks = " " * (4 - len(item[1])) if item else "", False
        has_blocks |= not line
        in_code ^= line.startswith("```")
        lines.append(padding + line if line.startswith(" ") else line)
    return "\n".join(lines) + "\n"


def navigation(contents: str) -> Navigation:
    """Read docs/README.md: `##` is a tab, `###` a group, and each list item a page."""
    tabs: Navigation = []
    tab: Navigation = []
    group: Navigation = []
    for level, heading, title, link in _ENTRY.findall(contents):
        if level == "##":
            tab = group = []
            tabs.append({heading: tab})
        elif level:
            group = []
            tab.append({heading: group})
        else:
            group.append({title: posixpath.normpath(f"docs/{link}")})
    return tabs
