"""Follows the quotes and comments of a script, so that a filter can leave their contents alone."""

import re

#: Before Python 3.11.5, a possessive repeat can retain a failed match unless that is atomic.
_TOKENS = rb"""(?sx)(?:(?>
    [^'"`\#/-]++ | `[^`]*+` | %b
  | /(?=[^*]) | /\*M?! | /\*.*?\*/          # a comment with ! contains code
  | -(?=[^-]|-\S) | (?:\#|--(?=\s))[^\n]*+\n
))*+"""
_WITH_ESCAPES = re.compile(_TOKENS % rb"""'(?:[^'\\]++|\\.)*+' | "(?:[^"\\]++|\\.)*+" """)
_WITHOUT_ESCAPES = re.compile(_TOKENS % rb"""'[^']*+' | "[^"]*+" """)


def still_open(text: bytes, *, has_escapes: bool = True) -> bytes:
    """Return a few bytes that stand for the quote or comment in which the text ends, or b"".

    To continue with the next part of a script, put them before that part.
    """
    complete = (_WITH_ESCAPES if has_escapes else _WITHOUT_ESCAPES).match(text)
    assert complete
    rest = text[complete.end() :]
    if re.match(rb"#|--\s", rest):
        return b"#"
    if len(rest) <= len(b"/*M"):
        return rest
    if rest.startswith(b"/*"):
        return b"/* " + rest[-1:]
    return rest[:1] + b"\\" * ((len(rest) - len(rest.rstrip(b"\\"))) % 2)
