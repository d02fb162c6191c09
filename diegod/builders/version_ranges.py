"""Parses the version ranges of npm, Composer and Bundler. Prerelease labels are ignored."""

import re
from collections.abc import Sequence
from contextlib import suppress

Version = tuple[int, int, int]
#: The first version that matches, and the first one after it that does not.
Interval = tuple[Version, Version]

#: A version part that is higher than that of any release.
LATEST = 999_999
_ALL: Interval = ((0, 0, 0), (LATEST + 1, 0, 0))
_PART = r"([0-9]{1,5}|[xX*])"
_COMPARATOR = re.compile(
    rf"(>=|<=|~>|[<>=~^])?v?{_PART}(?:\.{_PART}(?:\.{_PART}(?:[-+][\w.+-]+)?)?)?", re.ASCII
)


def parse_range(text: str) -> list[Interval]:
    """Return the intervals that match. Raises ValueError if the text is not a range."""
    intervals = [_intersection(alternative) for alternative in text.split("||")]
    return [(low, high) for low, high in intervals if low < high]


def matches(intervals: list[Interval], version: Version) -> bool:
    return any(low <= version < high for low, high in intervals)


def _intersection(text: str) -> Interval:
    words = re.sub(r"([<>=~^]) ", r"\1", " ".join(text.split())).split()
    if len(words) == 3 and words[1] == "-":
        words = [">=" + words[0], "<=" + words[2]]
    intervals = [_ALL, *map(_comparator, words)]
    return max(low for low, _ in intervals), min(high for _, high in intervals)


def _comparator(word: str) -> Interval:
    match = _COMPARATOR.fullmatch(word)
    if not match:
        raise ValueError(word)
    operator = match[1] or "="
    parts: list[int] = []
    for part in match.groups("x")[1:]:
        if not part.isdigit():
            break
        parts.append(int(part))
    low, high = _padded(parts), _after(parts)
    significant = next((index for index, part in enumerate(parts) if part), 2) + 1
    return {
        "=": (low, high),
        ">=": (low, _ALL[1]),
        ">": (high, _ALL[1]),
        "<": (_ALL[0], low),
        "<=": (_ALL[0], high),
        "~": (low, _after(parts[:2])),
        "~>": (low, _after(parts[:2])),
        "^": (low, _after(parts[:significant])),
    }[operator]


def _padded(parts: list[int]) -> Version:
    major, minor, patch = [*parts, 0, 0, 0][:3]
    return major, minor, patch


def _after(prefix: list[int]) -> Version:
    return _padded([*prefix[:-1], prefix[-1] + 1]) if prefix else _ALL[1]


def allowed_intervals(ranges: Sequence[str]) -> list[Interval]:
    """Return the intervals that all ranges allow.

    The ranges have the syntax of Composer or Bundler. Those that cannot be parsed are skipped.
    """
    allowed = {_ALL}
    for text in ranges:
        # Unlike in npm, ~1.2 allows 1.3.
        in_npm_syntax = re.sub(r"~>? ?(?=\d+\.\d+(?![.\d]))", "^", text.replace(",", " "))
        with suppress(ValueError):
            own = parse_range(re.sub(r"\|\|?", "||", in_npm_syntax))
            both = ((max(x[0], y[0]), min(x[1], y[1])) for x in allowed for y in own)
            allowed = {(low, high) for low, high in both if low < high}
    return sorted(allowed)


def first_allowed(candidates: Sequence[str], ranges: Sequence[str]) -> str:
    """Return the first candidate that all ranges allow, or a version that they name, or ""."""
    allowed = allowed_intervals(ranges)
    named = re.findall(r"(?<![\d.])\d{1,2}\.\d{1,2}(?:\.\d{1,3})?", " ".join(ranges), re.ASCII)
    for number in dict.fromkeys([*candidates, *map(str, named)]):
        major, minor, patch = [*map(int, number.split(".")), LATEST][:3]
        if matches(allowed, (major, minor, patch)):
            return number
    return ""
