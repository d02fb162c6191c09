"""Finds the programs that shell commands run, and their languages. Pure."""

import re
import shlex
from collections.abc import Iterator
from contextlib import suppress

from diegod.builders.app_source import procfile_commands, read_json, readable_text, table_at
from diegod.contracts.builder import BuildError, Source

#: The programs of each language. The language is named like its builder, if it has one.
_PROGRAMS = {
    "python": r"python[\d.]*|gunicorn|uvicorn|daphne|hypercorn|granian|uwsgi|waitress-serve|flask"
    r"|fastapi|streamlit|celery|alembic|django-admin|uv|poetry|pipenv|pdm|.+\.py",
    "node": "node|npm|npx|pnpm|yarn|bun|bunx",
    "ruby": r"ruby|bundle|rails|rake|rackup|puma|unicorn|sidekiq|.+\.rb",
    "php": r"php|artisan|apache2-foreground|heroku-php-(apache2|nginx)|.+\.php",
    "java": "java|mvnw?|gradlew?",
    "go": "go",
    "rust": "cargo",
    ".NET": "dotnet",
    "Elixir": "mix|elixir|iex",
    "Deno": "deno",
}
_WRAPPERS = re.compile(r"\w+=.*|env|exec|nice|nohup|time|cross-env|dumb-init|tini|-.*", re.DOTALL)
_PACKAGE_MANAGERS = ("npm", "pnpm", "yarn", "bun")
_NESTING_MAX = 3


def simple_commands(command: str, depth: int = 0) -> Iterator[list[str]]:
    """Yield the words of each command in a list or a pipeline, starting with its program."""
    lexer = shlex.shlex(command, posix=True, punctuation_chars=";&|")
    lexer.whitespace_split = True
    commands: list[list[str]] = [[]]
    with suppress(ValueError):  # the shell reports an open quote
        for word in lexer:
            if word and not word.strip(";&|"):
                commands.append([])
            elif commands[-1] or not _WRAPPERS.fullmatch(word):
                commands[-1].append(word)
    for words in filter(None, commands):
        if program_name(words) in ("sh", "bash") and words[1:2] == ["-c"] and depth < _NESTING_MAX:
            yield from simple_commands("".join(words[2:3]), depth + 1)
        else:
            yield words


def program_name(words: list[str]) -> str:
    return words[0].rpartition("/")[2]


def expanded_commands(source: Source, *commands: str) -> list[list[str]]:
    """Return the simple commands, and those of the scripts in package.json that they run."""
    scripts = {}
    with suppress(BuildError):
        scripts = table_at(read_json(source, "package.json"), "scripts")
    found: list[list[str]] = []
    pending = list(commands)
    while pending:
        for words in simple_commands(pending.pop()):
            found.append(words)
            if program_name(words) in _PACKAGE_MANAGERS:
                names = (name for word in words[1:3] for name in (word, f"pre{word}"))
                texts = (scripts.pop(name, None) for name in names)
                pending += (text for text in texts if isinstance(text, str))
    return found


def with_shell_scripts(source: Source, command: str) -> str:
    """Return the command and the code of the shell scripts that it names, also indirectly.

    A script is found by its file name, because a command can change its directory.
    """
    unread = sorted(path for path in source.paths() if path.endswith(".sh"))
    for _ in range(_NESTING_MAX):
        words = set(re.findall(r"[\w.-]+", command))
        named = [path for path in unread if path.rpartition("/")[2] in words]
        unread = [path for path in unread if path not in named]
        for path in named:
            command += "\n" + re.sub(r"(?m)^[ \t]*#.*", "", readable_text(source, path))
    return command


def command_languages(source: Source, command: str) -> set[str]:
    programs = set(map(program_name, expanded_commands(source, command)))
    return {
        language
        for language, pattern in _PROGRAMS.items()
        if any(re.fullmatch(pattern, program) for program in programs)
    }


def process_languages(source: Source) -> dict[str, str]:
    """Return the first process type that needs each language."""
    found: dict[str, str] = {}
    for process, command in procfile_commands(source).items():
        for language in sorted(command_languages(source, command)):
            found.setdefault(language, process)
    return found
