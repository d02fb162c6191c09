"""Prepares the words of a command line for typer's parser.

It rejects an option where a name is expected, and lets options follow the NAME of a command that
passes its other words on.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

_NAME = re.compile(r"(APP|CELL|DOMAIN|HOST|ID|IMAGE|NAME|ROLE|SERVICE|USER|VOLUME|ZONE)\b")
_FREE_TEXT = ("COMMAND", "TEXT")


def prepared(ctx: Any, params: Sequence[Any], args: Sequence[str], names: int | None) -> list[str]:
    """Return the words for the parser.

    `names` is how many arguments may appear between the options, or None for any number.
    """
    options = {name: each for each in params for name in (*each.opts, *each.secondary_opts)}
    rest, words, given = list(args), list[str](), list[str]()
    while rest and rest[0] != "--":
        if not _is_option(rest[0]):
            if names is not None and len(given) == names:
                break
            (words if names is None else given).append(rest.pop(0))
            continue
        word = rest.pop(0)
        flag = _flag_without_value(word, options)
        if flag and rest:
            _check_value(ctx, flag, rest[0], options)
            words += [word, rest.pop(0)]
        elif flag:
            return [*words, word]  # the parser reports the missing value
        else:
            words.append(word)
    if not names:
        return [*words, *rest]
    return [*words, "--", *given, *(rest[1:] if rest[:1] == ["--"] else rest)]


def _is_option(word: str) -> bool:
    return word.startswith("-") and word != "-"


def _flag_without_value(word: str, options: Mapping[str, Any]) -> str:
    """Return the option whose value is the next word, or ""."""
    flags = [word] if word.startswith("--") else [f"-{letter}" for letter in word[1:]]
    for position, flag in enumerate(flags, start=1):
        if flag in options and not options[flag].is_flag:
            return flag if position == len(flags) else ""
    return ""


def _check_value(ctx: Any, flag: str, value: str, options: Mapping[str, Any]) -> None:
    kind = options[flag].metavar or "value"
    is_known = value.partition("=")[0] in options and kind not in _FREE_TEXT
    if _is_option(value) and (is_known or _NAME.match(kind)) and not ctx.resilient_parsing:
        hint = detach_hint(options) if flag == "-d" else ""
        ctx.fail(f"{flag} needs a value ({kind}), but is followed by {value[:60]}{hint}")


def detach_hint(options: Mapping[str, Any]) -> str:
    """Return a hint if -d sets the domain in this command. In Docker, it means --detach."""
    has_both = "--detach" in options and options.get("-d") not in (None, options["--detach"])
    return ". -d sets the domain: to run in the background, use --detach" if has_both else ""
