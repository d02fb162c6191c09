"""Converts a shell command to an action whose process receives the stop signal. Pure.

A shell does not forward signals. So the shell replaces itself with the last command (`exec`) where
that has the same meaning. Any other command runs below a script that signals all its processes.
"""

import re
from collections.abc import Iterable

from diegod.specs.apps.shell_variables import removed_by_shell, with_variables
from diegod.v1.definition_pb2 import RunAction

SHELL = "/bin/sh"

#: Runs its arguments. On a stop signal, it sends TERM to its process group and waits until the
#: group is empty, because a parent such as npm exits before its children have finished.
_SUPERVISOR = (
    'inspect() { read -r line <"$1/stat" && set -- ${line##*) } && state=$1 group=$3; }; '
    "busy() { for process in /proc/[0-9]*; do "
    "case ${process#/proc/} in 1|$$|$PPID) continue; esac; "
    'inspect "$process" && [ "$group" = "$own" ] && [ "$state" != Z ] && return; done; false; }; '
    'stop() { trap "" TERM INT QUIT; inspect /proc/$$; own=$group; kill -TERM 0; '
    "while busy 2>/dev/null; do sleep 0.1; done; exit 143; }; "
    'trap stop TERM INT QUIT; "$@" & wait $!'
)
#: Heroku and Cloud Foundry run commands with bash. A command with its syntax gets it if possible.
_PREFER_BASH = f'exec "$(command -v bash || echo {SHELL})" -c "$1"'
_BASH_SYNTAX = re.compile(
    r"(?<![^\s;&|(])(?:source|pushd|shopt|declare|pipefail|wait -n|==|\[\[)(?![^\s;])"
    r"|&>|\|&|[<>]\(|<<<|\$'|\$RANDOM|\$\{\w++(?:[/^,\[]|:[0-9])|\{[\w-]++(?:,|\.\.)"
)
_PLAIN = re.compile(r"[A-Za-z0-9_./:,@+-]+(?: +[A-Za-z0-9_./:,@+=-]+)*")
_PARAMETER = r"\$\{[^{}'\"`\\()]*+\}"
#: Anything else, such as a pipe, `&`, a subshell or a command substitution, matches no token.
_TOKEN = re.compile(
    rf"""(?P<blank>[ \t]++|\\\n|\#[^\n]*+)
    |(?P<separator>&&|;|\n)
    |(?P<word>(?:[^\s'"\\`$;&|()<>]|\\.|'[^']*+'|"(?:[^"\\`$]|\\.|\$(?!\())*+"
        |{_PARAMETER}|\$(?![({{])|[<>]&|>|<(?!<))++)""",
    re.VERBOSE | re.DOTALL,
)
_ASSIGNMENT = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=")
_COMPOUND = frozenset(
    {"if", "for", "while", "until", "case", "{", "!", "[[", "function", "time", "trap"}
)
#: Commands that exist only in the shell, so that `exec` cannot run them.
_BUILT_IN = frozenset(
    {".", ":", "alias", "cd", "command", "eval", "exit", "export", "read", "set", "source"}
    | {"type", "ulimit", "umask", "unset", "wait", "hash", "readonly", "shift", "return"}
    | {"declare", "popd", "pushd", "shopt"}
)
#: Built-in commands whose executable file may be missing, or behaves differently.
_DIFFERENT_AS_FILE = frozenset({"echo", "kill", "printf", "pwd"})
#: These start the app through another shell, which does not forward the signal.
_SCRIPT_RUNNERS = frozenset({"npm", "npx", "pnpm", "yarn", "sh", "bash"})
_SHELL_WORDS = frozenset(
    {"then", "elif", "else", "fi", "do", "done", "in", "esac", "break", "continue", "exec", "local"}
    | {"getopts", "jobs", "times", "unalias", *_COMPOUND, *_BUILT_IN, *_DIFFERENT_AS_FILE}
)
_PROGRAM = re.compile(r"(?<![^\s;&|(`])[\w./][\w./@+-]*+(?![^\s;&|)<>`])")
_FUNCTION = re.compile(r"\b(\w++)\s*+\(")


def run_action(
    command: str,
    *,
    may_lack_shell: bool = False,
    is_attached: bool = False,
    variables: Iterable[str] = (),
) -> RunAction:
    """Return the action for a shell command. An empty command runs the image's command.

    `may_lack_shell`: a command of plain words runs directly. `is_attached`: the command reads
    standard input, so it must not run in the background. `variables`: the names of its variables.
    """
    command = command.strip()
    if not command:
        return RunAction()
    if may_lack_shell and (words := _plain_words(command)):
        return RunAction(path=words[0], args=words[1:])
    replacing = _with_exec(command)
    line, is_supervised = replacing or command, not (replacing or is_attached)
    if removed_by_shell(variables):
        script = with_variables("$PPID" if is_supervised else "$$")
        args = ["-c", script, "sh", line, *_for_aliases(line)]
    else:
        args = ["-c", _PREFER_BASH, "sh", line] if _BASH_SYNTAX.search(command) else ["-c", line]
    supervisor = ["-c", _SUPERVISOR, "sh", SHELL] if is_supervised else []
    return RunAction(path=SHELL, args=[*supervisor, *args])


def _for_aliases(command: str) -> list[str]:
    """Return the command and its possible programs, as `with_variables` needs them."""
    for name in reversed(_command_names(command)):
        if re.match(r"[^<>]*\$", name[0]):  # no alias matches $JAVA_HOME/bin/java
            command = f"{command[: name.start()]}env {command[name.start() :]}"
    programs = {*_PROGRAM.findall(command)} - {*_FUNCTION.findall(command)} - _SHELL_WORDS
    return [command, *sorted(programs)]


def _plain_words(command: str) -> list[str]:
    if not _PLAIN.fullmatch(command):
        return []
    words = command.split()
    is_relative = "/" in words[0] and not words[0].startswith("/")
    needs_shell = words[0] in _BUILT_IN | _COMPOUND | _SCRIPT_RUNNERS | {"exec"}
    return [] if is_relative or needs_shell else words


def _with_exec(command: str) -> str:
    """Return the command with `exec` before its last part, or "" if that is not enough."""
    names = _command_names(command)
    if not names or any(name[0] in _COMPOUND for name in names):
        return ""
    last = names[-1]
    if last[0] == "exec":
        return command
    if last[0] in _BUILT_IN | _DIFFERENT_AS_FILE or any(sign in last[0] for sign in "<>$'\"\\"):
        return ""
    if any(_starts_a_shell(word) for word in command[last.start() :].split()):
        return ""
    return f"{command[: last.start()]}exec {command[last.start() :]}"


def _starts_a_shell(word: str) -> bool:
    """Whether this word starts a shell.

    Any word of a command can, because wrappers such as `env` run their arguments.
    """
    return word.rpartition("/")[2] in _SCRIPT_RUNNERS or word.endswith(".sh")


def _command_names(command: str) -> list[re.Match[str]]:
    """Return the first word of each command in a plain list of commands, or else nothing."""
    names: list[re.Match[str]] = []
    position, has_name, is_assignment = 0, False, False
    while position < len(command):
        if (token := _TOKEN.match(command, position)) is None:
            return []
        position = token.end()
        if token.lastgroup == "separator":
            has_name = False
        elif token.lastgroup == "word" and not has_name:
            is_assignment = _ASSIGNMENT.match(token[0]) is not None
            if not is_assignment:
                names.append(token)
                has_name = True
    return [] if is_assignment else names
