"""Matching the end of Docker's own log with a position in the live output."""

import pytest

from diegod_docker.docker_log import Message
from diegod_docker.frames import STDERR, STDOUT
from diegod_docker.live_output import LiveOutputBuffer

_LINES = b"".join(b"line %d\n" % number for number in range(2000))


def _at(seconds: float) -> str:
    return f"2026-01-01T00:00:{seconds:012.9f}Z"


_MINUTE = 1767225600.0


def test_non_repeating_output_is_matched_to_the_docker_log_by_content() -> None:
    live = LiveOutputBuffer()
    live.add(STDOUT, _LINES[:9000], is_unmatched=True)
    requested = live.bytes_received[STDOUT]
    live.add(STDOUT, _LINES[9000:12000], is_unmatched=True)
    assert live.after_logged(STDOUT, _LINES[:9500], requested) == _LINES[9500:12000]
    assert live.after_logged(STDOUT, _LINES[:9500], 100) is None  # too little was received
    assert live.after_logged(STDERR, b"", 0) is None


def test_output_dropped_from_the_buffer_is_not_matched_to_the_docker_log() -> None:
    live = LiveOutputBuffer()
    live.add(STDOUT, _LINES, is_unmatched=False)
    requested = live.bytes_received[STDOUT]
    for _ in range(20):
        live.add(STDOUT, _LINES, is_unmatched=False)
    assert live.after_logged(STDOUT, _LINES, requested) is None


@pytest.mark.parametrize(
    ("received_at", "logged_at", "requested_at", "is_logged"),
    [
        ([1.0, 1.1], 1.101, 1.16, True),  # one chunk between two pauses
        ([1.0, 1.1], 1.001, 1.16, False),  # the previous chunk, which is identical
        ([1.0, 1.01], 1.011, 1.07, False),  # no pause before it, so it could be the previous chunk
        ([1.0, 1.01], 1.011, 1.3, True),  # a long silence
        ([1.0, 1.01], 1.29, 1.3, False),  # the engine was still logging a burst
        ([1.0, 1.1], 1.101, 1.05, False),  # received after the log was requested
    ],
)
def test_repetitive_output_is_matched_to_the_docker_log_by_its_timing(
    received_at: list[float], logged_at: float, requested_at: float, is_logged: bool
) -> None:
    live = LiveOutputBuffer()
    for at in received_at:
        live.add(STDOUT, b"alive\n", is_unmatched=True)
        live.record_time(_MINUTE + at)
    last = Message(_at(logged_at), b"alive\n")
    assert live.is_logged(last, _MINUTE + requested_at) is is_logged
    assert not live.is_logged(Message(_at(logged_at), b"other\n"), _MINUTE + requested_at)
    assert not live.is_logged(None, _MINUTE + requested_at)
