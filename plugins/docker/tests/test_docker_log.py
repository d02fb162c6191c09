"""Reading Docker's own log from a position neither loses nor duplicates output."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod_docker.docker_log import (
    STREAMS,
    DockerLogPass,
    DockerLogPosition,
    Message,
    output_after,
    parse_message,
    parse_terminal_messages,
    since,
)
from diegod_docker.frames import STDERR, STDOUT, Frames

_LINES = st.lists(
    st.tuples(st.sampled_from(STREAMS), st.integers(0, 2), st.sampled_from([b"a\n", b"aa", b"\n"]))
)


def _log(lines: list[tuple[str, int, bytes]]) -> list[tuple[str, Message]]:
    """Build a log. Some messages share a timestamp, as the parts of a long line do."""
    found, now = [], 0
    for stream, later, text in lines:
        now += later
        found.append((stream, Message(f"2026-01-01T00:00:00.{now:09}Z", text)))
    return found


@given(_LINES, st.integers(0, 20), st.integers(0, 5))
def test_reading_the_docker_log_twice_neither_repeats_nor_loses_output(
    lines: list[tuple[str, int, bytes]], cut: int, ahead: int
) -> None:
    log = _log(lines)
    whole = {name: b"".join(each.text for of, each in log if of == name) for name in STREAMS}
    ours = {name: whole[name][:ahead] for name in STREAMS}  # received before the disconnect
    positions = dict.fromkeys(STREAMS, DockerLogPosition())
    for part in (log[:cut], log):
        reading = DockerLogPass(dict(positions), {name: len(ours[name]) for name in STREAMS})
        for stream, message in part:
            ours[stream] += reading.take(stream, message) or b""
        positions = reading.positions
    assert ours == whole


def test_live_output_resumes_only_if_it_contains_the_end_of_the_log_exactly_once() -> None:
    data = b"".join(b"%d\n" % number for number in range(2000))
    assert output_after(data[500:], data[:6000]) == data[6000:]
    assert output_after(data[5000:], data[:6000]) is None  # the overlap is too short
    assert output_after(data, data[:100]) is None
    assert output_after(b"alive\n" * 1000, b"alive\n" * 500) is None  # the match is ambiguous


def test_since_parameter_is_the_time_of_the_earliest_log_position() -> None:
    assert since([DockerLogPosition(), DockerLogPosition("2026-01-01T00:00:00.000000001Z")]) == "0"
    assert since([DockerLogPosition("2026-01-01T00:00:01.000000001Z")]) == "1767225601.000000001"


def test_messages_are_split_into_timestamp_and_text() -> None:
    assert parse_message(b"T a b\n") == Message("T", b"a b\n")
    assert [*parse_terminal_messages(b"T a\r\nU bT\nV $ ")] == [
        Message("T", b"a\r\n"),
        Message("U", b"bT\n"),
        Message("V", b"$ "),
    ]
    assert [*parse_terminal_messages(b"T aaT bb\n")] == [Message("T", b"aabb\n")]


@pytest.mark.parametrize("size", [1, 3, 100])
def test_frames_are_parsed_from_chunks_of_any_size(size: int) -> None:
    data = b"\x01\0\0\0\0\0\0\x02ab\x02\0\0\0\0\0\0\x01c\x01\0\0\0\0\0\0\0"
    frames = Frames()
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    parsed = [each for chunk in pieces for each in frames.feed(chunk)]
    assert parsed == [(STDOUT, b"ab"), (STDERR, b"c"), (STDOUT, b"")]
    assert [*Frames(is_terminal=True).feed(data)] == [(STDOUT, data)]
