"""Names the invisible characters in a text, which a user could not find by looking at it."""

import re
import unicodedata

#: Unusual spaces, zero-width characters and control characters, except for the line feed.
_INVISIBLE = re.compile(
    "[\x00-\x09\x0b-\x1f\x7f-\xa0\xad\u034f\u061c\u115f\u1160\u1680\u180e\u2000-\u200f"
    "\u2028-\u202f\u205f-\u206f\u3000\u3164\ufe00-\ufe0f\ufeff\uffa0]"
)
_CONTROLS = {"\0": "NUL", "\t": "tab", "\r": "carriage return", "\x1b": "escape"}


def first_invisible(text: str) -> str | None:
    """Describe the first invisible character, like `a no-break space (U+00A0)`, or return None."""
    found = _INVISIBLE.search(text)
    return name_of(found[0]) if found else None


def name_of(character: str) -> str:
    code = f"U+{ord(character):04X}"
    name = _CONTROLS.get(character) or unicodedata.name(character, "control character").lower()
    return f"a {name} ({code})"


def in_one_line(text: str, chars_max: int) -> str:
    """Escape unprintable characters and truncate the text, so that it can be stored as one line."""
    escaped = "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text.strip())
    return escaped if len(escaped) <= chars_max else f"{escaped[: chars_max - 1]}…"
