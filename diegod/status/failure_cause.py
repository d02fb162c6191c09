"""Selects the line with the cause from the output of a failed build or command. Pure.

The last line is rarely the cause, because package managers and builders end with general advice.
"""

import re
from collections.abc import Sequence

from diegod.models.hints.printable import one_line

#: The number of lines at the end of the output that are searched.
SEARCHED_LINES = 300
_CAUSE_CHARS_MAX = 400
_STEP = "-----> "
_COLOR = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")
#: What a tool puts before each of its lines, such as Yarn's code.
_DECORATION = re.compile(r"^(➤ YN\d+: |[\s│├╰─▶×>-])+")
#: A tool wraps a long message, or lists its causes, in lines that start like this.
_CONTINUATION = re.compile(r"\s+(Caused by: |cause: |[├╰]─▶ )| {6}[^\s^~|]")
#: Advice, warnings, retries that can still succeed, and errors that only refer to other lines.
_NOT_A_CAUSE = re.compile(
    r"^(note|hint|help|npm warn|warning(?!: Retrying \(Retry\(total=0))\b"
    r"|^npm (error|ERR!)$|^npm (error|ERR!) (code|syscall|errno|path) "
    r"|^DEPRECATION|^Retrying |subprocess-exited-with-error|COMPILATION ERROR",
    re.IGNORECASE,
)
#: In order of priority. pip, for example, reports an unreachable index as a missing package too.
_CAUSES = [
    re.compile(each, re.IGNORECASE)
    for each in (
        r"connection refused|ECONNREFUSED|ENOTFOUND|EAI_AGAIN|ETIMEDOUT|network is unreachable"
        r"|name or service not known|failure in name resolution|(could not|couldn't) resolve host"
        r"|no such host|(connection|read) timed out|i/o timeout|certificate verify failed"
        r"|(could not|couldn't|failed to) connect|attempts to connect to .* failed",
        r"could not (find (a version|gem|artifact)|be found in any|resolve dependencies|fetch)"
        r"|no matching (version|package)|no solution found|version solving failed"
        r"|404 (file )?not found"
        r"|no required module|unknown revision|ERR_PNPM_|no candidates found|package not found"
        r"|^could not find \S+:\S+|^E: ",
        r"\b(\w*error|\w+exception|fatal)( \w+\d|\[\w+\])?:|^\[?error\]? |^\S+:\d+:\d+: (?!warning)"
        r"|: (command )?not found$",
        r"^npm (error|ERR!) ",
    )
]


def failure_cause(output: str) -> str:
    """Return the cause in the last step's output as one line, or "" if there is no output.

    A builder's last line, which starts with `error:`, names the step. It is quoted only if no
    earlier line is recognised.
    """
    lines = _COLOR.sub("", output).splitlines()[-SEARCHED_LINES:]
    start = max((n + 1 for n, line in enumerate(lines) if line.startswith(_STEP)), default=0)
    found = [each for each in _messages(lines[start:]) if not _NOT_A_CAUSE.search(each)]
    summary = found.pop().removeprefix("error: ") if found and _is_summary(found[-1]) else ""
    causes = (each for pattern in _CAUSES for each in found if pattern.search(each))
    cause = next(causes, "") or "; last output: ".join(filter(None, (summary, *found[-1:])))
    return _shortened(one_line(cause)).rstrip(".")


def _is_summary(line: str) -> bool:
    return line.startswith("error: ") and not any(x.search(line) for x in _CAUSES[:2])


def _messages(lines: Sequence[str]) -> list[str]:
    """Join the lines that belong to one message, and remove their decoration."""
    messages: list[str] = []
    is_open = False  # a traceback's or a build log's indented lines are separate messages
    for line in lines:
        text = " ".join(_DECORATION.sub("", line).split())
        if is_open and _CONTINUATION.match(line):
            messages[-1] += f" {text}"
        else:
            is_open = bool(text) and line.startswith(("error: ", "  × "))
            messages += [text] if text else []
    return messages


def _shortened(text: str) -> str:
    """Remove the middle of a long message, because a chain of causes ends with the deepest one."""
    half = _CAUSE_CHARS_MAX // 2
    return text if len(text) <= _CAUSE_CHARS_MAX else f"{text[:half]} … {text[-half:]}"
