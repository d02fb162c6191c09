"""Converts a shell command to an action whose process receives the stop signal. Pure.

A shell does not forward signals. So the shell replaces itself with the last command (`exec`) where
that has the same meaning. Any other command runs below a script that signals all its processes.
"""

import re

from diegod.v1.definition_pb2 import RunAction

SHELL = "/bin/sh"

#: Runs "$1". On TERM, it signals its process group and waits until the container has no other
#: process, because a parent such as npm exits before its children have finished.
_SUPERVISOR = (
    'trap \'trap "" TERM; kill -TERM 0; '
    "while kill -0 -1 2>/dev/null; do sleep 0.1; done; exit 143' TERM; "
    f'{SHELL} -c "$1" & wait $!'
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
    | {"type", "ulimit", "umask", "unset", "wait"}
)
#: These start the app through another shell, which does not forward the signal.
_SCRIPT_RUNNERS = frozenset({"npm", "npx", "pnpm", "yarn", "sh", "bash"})


def run_action(
    command: str, *, may_lack_shell: bool = False, is_attached: bool = False
) -> RunAction:
    """Return the action for a shell command. An empty command runs the image's command.

    `may_lack_shell`: a command of plain words runs directly. `is_attached`: the command reads
    standard input, so it must not run in the background.
    """
    command = command.strip()
    if not command:
        return RunAction()
    if may_lack_shell and (words := _plain_words(command)):
        return RunAction(path=words[0], args=words[1:])
    if replacing := _with_exec(command):
        return RunAction(path=SHELL, args=["-c", replacing])
    if is_attached:
        return RunAction(path=SHELL, args=["-c", command])
    return RunAction(path=SHELL, args=["-c", _SUPERVISOR, "sh", command])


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
    if last[0] in _BUILT_IN | _SCRIPT_RUNNERS or last[0].endswith(".sh"):
        return ""
    if any(sign in last[0] for sign in "<>$"):
        return ""
    return f"{command[: last.start()]}exec {command[last.start() :]}"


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
