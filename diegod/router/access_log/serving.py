"""Answers the leader's queries for access logs and history, over the router's own stream."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from typing import Protocol

import structlog

from diegod.internal.v1.ring_pb2 import AccessLogAnswer, AccessLogQuery
from diegod.models.errors import DomainError
from diegod.router.access_log.collector import AccessLog, HasAccessLog
from diegod.telemetry.history.recorder import HistoryRecorder
from diegod.v1.access_log_pb2 import RouterAccessLog

_RECONNECT_S = 0.25

_log = structlog.get_logger("router")


class QuerySource(Protocol):
    def serve_access_log(
        self, answers: AsyncIterator[AccessLogAnswer]
    ) -> AsyncIterator[AccessLogQuery]:
        """Open the stream that receives queries and sends `answers`. Raises DomainError."""


def access_log_of(emitters: Iterable[object]) -> AccessLog | None:
    return next((each.access_log for each in emitters if isinstance(each, HasAccessLog)), None)


async def serve_queries(bbs: QuerySource, log: AccessLog | None, history: HistoryRecorder) -> None:
    """Runs until it is cancelled. A router without a log reports that in each answer."""
    while True:
        try:
            await _serve_one_stream(bbs, log, history)
        except DomainError as error:
            _log.debug("access_log.disconnected", why=error.message)
        await asyncio.sleep(_RECONNECT_S)


async def _serve_one_stream(
    bbs: QuerySource, log: AccessLog | None, history: HistoryRecorder
) -> None:
    """Answer a stream's queries one by one, so readers occupy at most one router thread."""
    answered: asyncio.Queue[AccessLogAnswer] = asyncio.Queue()

    async def answers() -> AsyncIterator[AccessLogAnswer]:
        while True:
            yield await answered.get()

    async for query in bbs.serve_access_log(answers()):
        if not query.number:
            continue
        answer = AccessLogAnswer(number=query.number)
        if query.HasField("history"):
            answer.history.CopyFrom(await history.query(query.history))
        elif log is None:
            answer.log.problem = RouterAccessLog.DISABLED
        else:
            answer.log.CopyFrom(await log.answer(query))
        answered.put_nowait(answer)
