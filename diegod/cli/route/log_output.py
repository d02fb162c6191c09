"""Prints access log lines to stdout, and warnings about missing lines to stderr."""

import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.models.hints.printable import one_line
from diegod.v1.access_log_pb2 import AccessLogLine, RouterAccessLog

if TYPE_CHECKING:
    from diegod.client.access_logs import AccessLogBatch

_PROBLEMS = {
    RouterAccessLog.UNREACHABLE: "is not responding, so its requests are missing. Check that it is "
    "running, or remove it with diegod machine rm",
    RouterAccessLog.DISABLED: "has no access log, so its requests are missing. It requires the "
    "emitter haproxy with access_log = true",
}


class AccessLogPrinter:
    def __init__(self, session: Session) -> None:
        self._output = session.output
        self._routers: dict[str, RouterAccessLog] = {}  # as of the previous batch

    def print(self, batch: "AccessLogBatch") -> None:
        for line in batch.lines:
            if self._output is Output.JSON:
                print_json(_form(line))
            elif self._output is Output.YAML:
                print_yaml(_form(line))
            else:
                print(_text(line, wide=self._output is Output.WIDE))
        for router_id, state in batch.routers.items():
            before = self._routers.setdefault(router_id, RouterAccessLog())
            for warning in _warnings(before, state):
                sys.stdout.flush()
                print(f"diegod: router {one_line(router_id)} {warning}", file=sys.stderr)
            before.problem = state.problem
            if not state.problem:  # otherwise it has reported no total
                before.dropped_lines = state.dropped_lines


def _warnings(before: RouterAccessLog, now: RouterAccessLog) -> Iterator[str]:
    if now.problem != before.problem:
        unknown = "cannot provide its access log" if now.problem else "is responding again"
        yield _PROBLEMS.get(now.problem, unknown)
    if now.restarted:
        yield "has restarted. Requests from just before the restart may be missing"
    if now.missed_lines:
        yield f"discarded {now.missed_lines} lines before this command could read them"
    dropped = now.dropped_lines - (0 if now.restarted else before.dropped_lines)
    if dropped > 0:
        yield f"dropped {dropped} lines (of all routes) while it was overloaded or stopped"


def _time(line: AccessLogLine) -> str:
    return f"{line.at.ToDatetime().isoformat(timespec='milliseconds')}Z"


def _text(line: AccessLogLine, *, wide: bool) -> str:
    """Format a line. The fields before the reason have no spaces, for awk and cut."""
    fields = [
        _time(line),
        line.client,
        line.method,
        f"{line.host}{line.path}",
        str(line.status or ""),
        f"{line.response_bytes}B",
        f"{line.duration_ms}ms",
        line.instance or line.instance_guid,
        *([line.domain, line.router_id] if wide else []),
    ]
    text = f"{' '.join(each or '-' for each in fields)} {line.reason_text}".rstrip()
    return text if text.isprintable() else one_line(text)


def _form(line: AccessLogLine) -> dict[str, Any]:
    """Return a line's JSON form. Every key is always present, and numbers are not quoted."""
    fields = {field.name: getattr(line, field.name) for field in line.DESCRIPTOR.fields}
    return fields | {"at": _time(line)}
