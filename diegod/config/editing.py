"""Changes values in the text of a settings file, and preserves its comments and layout."""

import json
import tomllib
from collections.abc import Iterator
from contextlib import suppress

from diegod.config.toml_lines import key_lines


def with_value(text: str, section: str, key: str, value: str | list[str]) -> str:
    """Return the text with one key set. Raises ValueError if the key is in an inline table.

    Each candidate is parsed, so the result differs from the original in that key only.
    """
    wanted = tomllib.loads(text)
    if wanted.setdefault(section, {}).get(key) == value:
        return text
    wanted[section][key] = value
    for candidate in _candidates(text, section, key, json.dumps(value)):
        with suppress(tomllib.TOMLDecodeError):
            if tomllib.loads(candidate) == wanted:
                return candidate
    raise ValueError(f"[{section}] {key} cannot be changed automatically")


def _candidates(text: str, section: str, key: str, value: str) -> Iterator[str]:
    lines, numbers = text.split("\n"), key_lines(text)
    if number := numbers.get((section, key)):
        name = lines[number - 1].partition("=")[0]
        for last in range(number, len(lines) + 1):  # the old value may span several lines
            _, mark, comment = lines[last - 1].partition("#")
            line = f"{name}= {value}  {mark}{comment}".rstrip()
            yield "\n".join([*lines[: number - 1], line, *lines[last:]])
    elif number := numbers.get((section,)):
        yield "\n".join([*lines[:number], f"{key} = {value}", *lines[number:]])
    else:
        yield f"{text}\n[{section}]\n{key} = {value}\n"
        yield f"{section}.{key} = {value}\n{text}"
