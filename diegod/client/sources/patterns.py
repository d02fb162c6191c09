"""Parses the patterns of ignore files, in git's syntax and in Docker's. Pure.

A pattern matches one complete path, never the paths below it: the tools differ in what a matched
directory means for its contents. Atomic groups prevent exponential matching times.
"""

import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

_ANY_DIRECTORIES = "**"
#: An escaped character, a character class or a plain character. {} is what negates a class.
_ELEMENT = r"\\.|\[[{}]?+\]?+(?:\[:[a-z]*:\]|\\.|[^\]\\])*+\]|."
_CLASS_ITEM = re.compile(r"\[:([a-z]*):\]|\\?(.)(?:-\\?(.))?", re.DOTALL)
_NAMED_CLASSES = {
    "alnum": "a-zA-Z0-9",
    "alpha": "a-zA-Z",
    "blank": r" \t",
    "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9",
    "graph": "!-~",
    "lower": "a-z",
    "print": " -~",
    "upper": "A-Z",
    "punct": r"!-/:-@\[-`{-~",
    "space": r" \t\n\r",
    "xdigit": "0-9a-fA-F",
}


class PatternError(ValueError):
    def __init__(self, message: str, line: int = 0) -> None:
        super().__init__(message)
        self.line = line


@dataclass(frozen=True, slots=True)
class Pattern:
    glob: str  # relative to the directory of the ignore file; it starts with **/ if not anchored
    is_negated: bool
    is_for_directories: bool
    _match: Callable[[str], object]

    def matches(self, path: str, is_directory: bool) -> bool:
        return (is_directory or not self.is_for_directories) and self._match(path) is not None

    def may_match_below(self, directory: str) -> bool:
        """Return False if no path in the directory can match."""
        prefix = re.split(r"[*?\[\\]", self.glob, maxsplit=1)[0]
        below = f"{directory}/"
        if prefix.startswith(below):
            return True
        is_deeper = _ANY_DIRECTORIES in self.glob or self.glob.count("/") >= below.count("/")
        return is_deeper and below.startswith(prefix)


def git_patterns(text: str, *, ignores_case: bool = False) -> list[Pattern]:
    """Parse a .gitignore file. As in git, an invalid pattern matches nothing."""
    patterns = []
    for line in text.split("\n"):
        glob = _without_trailing_spaces(line.removesuffix("\r")).removeprefix("!")
        if line.startswith("#") or not (body := glob.removesuffix("/")):
            continue
        body = body.removeprefix("/") if "/" in body else f"**/{body}"
        try:
            regex = _compile(_as_bytes(body), "!^", ignores_case)
        except PatternError:
            continue
        patterns.append(Pattern(body, line[0] == "!", glob.endswith("/"), _bytewise(regex)))
    return patterns


def docker_patterns(text: str, *, is_windows: bool = False) -> list[Pattern]:
    """Parse a .dockerignore file. Raises PatternError."""
    patterns = []
    for number, line in enumerate(text.split("\n"), 1):
        if line.startswith("#") or not line.strip():
            continue
        glob = line.strip().removeprefix("!").strip()
        try:
            pattern = docker_pattern(glob.replace("\\", "/") if is_windows else glob)
        except PatternError as error:
            raise PatternError(f"invalid pattern {line.strip()!r}: {error}", number) from None
        patterns.append(replace(pattern, is_negated=line.strip()[0] == "!"))
    return patterns


def docker_pattern(glob: str) -> Pattern:
    """Parse one pattern, which is relative to the top directory. Raises PatternError."""
    if not glob:
        raise PatternError("it is empty")
    glob = posixpath.normpath(glob).lstrip("/")
    glob = re.sub(r"^\*\*(?=[^/*])", "**/*", glob)  # Docker reads **.log as a suffix
    return Pattern(glob, False, False, _compile(glob, "^", False).fullmatch)


def _without_trailing_spaces(line: str) -> str:
    stripped = line.rstrip(" ")
    is_escaped = (len(stripped) - len(stripped.rstrip("\\"))) % 2
    return line[: len(stripped) + is_escaped]


def _as_bytes(text: str) -> str:
    """Return one character for each byte, because git's `?` matches a byte."""
    return text if text.isascii() else text.encode("utf-8", "surrogateescape").decode("latin-1")


def _bytewise(regex: re.Pattern[str]) -> Callable[[str], object]:
    return lambda path: regex.fullmatch(_as_bytes(path))


def _compile(glob: str, negators: str, ignores_case: bool) -> re.Pattern[str]:
    segments: list[list[str]] = [[]]
    for element in re.findall(_ELEMENT.format(re.escape(negators)), glob):
        if element in ("/", "\\/"):
            segments.append([])
        else:
            segments[-1].append(element)
    if _is_any_directories(segments[-1]):
        segments.append(["*"])
    groups = [""]
    for number, segment in enumerate(segments, 1):
        if _is_any_directories(segment):
            groups.append("")
        else:
            groups[-1] += _segment(segment, negators) + "/" * (number < len(segments))
    flags = re.ASCII | (re.IGNORECASE if ignores_case else re.NOFLAG)
    return re.compile(_joined(groups, "(?:[^/]++/)*"), flags)


def _is_any_directories(segment: Sequence[str]) -> bool:
    return len(segment) > 1 and set(segment) == {"*"}


def _segment(elements: Sequence[str], negators: str) -> str:
    parts = [""]
    for element in elements:
        if element == "*":
            parts.append("")
        else:
            parts[-1] += _character(element, negators)
    return _joined(parts, "[^/]*")


def _joined(parts: Sequence[str], wildcard: str) -> str:
    """The earliest match of each middle part is as good as any, so it is never revised."""
    if len(parts) == 1:
        return parts[0]
    middle = "".join(f"(?>{wildcard}?{part})" for part in parts[1:-1])
    return f"{parts[0]}{middle}{wildcard}{parts[-1]}"


def _character(element: str, negators: str) -> str:
    if element == "[":
        raise PatternError("[ has no matching ]")
    if element == "\\":
        raise PatternError("it ends with a backslash")
    if element == "?":
        return "[^/]"
    if element[0] != "[":
        return re.escape(element[-1])
    is_negated = element[1] in negators
    items = "".join(_class_items(element[1 + is_negated : -1]))
    return f"(?!/)[{'^' * is_negated}{items}]"


def _class_items(body: str) -> Iterator[str]:
    for item in _CLASS_ITEM.finditer(body):
        name, first, last = item.groups()
        if name is None:
            yield re.escape(first) + (f"-{re.escape(last)}" if last and last > first else "")
        elif name in _NAMED_CLASSES:
            yield _NAMED_CLASSES[name]
        else:
            raise PatternError(f"[:{name}:] is not a character class")
