"""The ways in which editors, PowerShell and chat programs save or wrap a short text."""

import codecs
from collections.abc import Callable

ENCODED: dict[str, Callable[[str], bytes]] = {
    "BOM": lambda text: f"{text}\n".encode("utf-8-sig"),
    "UTF-16": lambda text: f"{text}\n".replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 BE": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "blank lines": lambda text: f"{text}\n\n\n".encode(),
}
MARKDOWN: dict[str, Callable[[str], bytes]] = {
    "tildes": lambda text: f"~~~\n{text}\n~~~\n".encode(),
    "fence": lambda text: f"```\n{text}\n```\n".encode(),
    "fence with a language": lambda text: f"\r\n```text\r\n{text}\r\n```".encode("utf-8-sig"),
    "code span": lambda text: f"`{text}`\n".encode(),
}
