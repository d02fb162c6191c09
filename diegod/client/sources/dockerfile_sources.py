"""Finds the paths that a Dockerfile copies from its build context. Pure."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress

from diegod.client.sources.patterns import Pattern, PatternError, docker_pattern

_COPY = re.compile(r"(?im)^[ \t]*(?:COPY|ADD)[ \t]+((?:--\S+[ \t]+)*+)(.*)$")
_COMMENT = re.compile(r"(?m)^[ \t]*#.*\n")
_CONTINUATION = re.compile(r"\\[ \t]*\n")


def copied_paths(dockerfile: str) -> Iterator[Pattern]:
    """Yield the sources of COPY and ADD, except those that select everything, such as `.`."""
    text = dockerfile.replace("\r\n", "\n")
    for flags, arguments in _COPY.findall(_CONTINUATION.sub("", _COMMENT.sub("", text))):
        for source in [] if "--from=" in flags else _words(arguments)[:-1]:
            if source.strip("./*"):
                with suppress(PatternError):  # the build engine reports it
                    yield from docker_pattern(source)


def _words(arguments: str) -> list[str]:
    with suppress(ValueError, RecursionError):
        if isinstance(words := json.loads(arguments), list):
            return [str(word) for word in words]
    return [word.strip("\"'") for word in arguments.split()]
