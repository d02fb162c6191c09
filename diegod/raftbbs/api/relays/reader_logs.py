"""Filters a container's log for the role `reader`. Pure.

No setting keeps rows out of a database's log: an error message quotes the value that it rejects.
"""

from diegod.raftbbs.api.auth.redaction import HIDDEN, without_quoted_secrets
from diegod.v1.stream_pb2 import LogChunk, ReadLogsReply

_NOTICE = f"{HIDDEN} A database's log can contain rows, so it requires the operator role\n"


class ReaderLog:
    def __init__(self, *, hides_output: bool) -> None:
        self._hides_output = hides_output
        self._has_notice = False

    def shown(self, reply: ReadLogsReply) -> ReadLogsReply:
        """Return the reply, with one notice in place of all hidden output."""
        shown = ReadLogsReply(place=reply.place, has_gap=reply.has_gap)
        for chunk in reply.chunks:
            if chunk.stream == LogChunk.CELL:
                chunk.data = without_quoted_secrets(chunk.data.decode(errors="replace")).encode()
            elif self._hides_output:
                if self._has_notice:
                    continue
                chunk.data, self._has_notice = _NOTICE.encode(), True
            shown.chunks.append(chunk)
        return shown
