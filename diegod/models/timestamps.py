"""Converts times between protobuf timestamps, nanoseconds and seconds."""

from google.protobuf.timestamp_pb2 import Timestamp

NS_PER_S = 1_000_000_000


def stamp(at_ns: int) -> Timestamp:
    return Timestamp(seconds=at_ns // NS_PER_S, nanos=at_ns % NS_PER_S)


def set_stamp(field: Timestamp, at_ns: int) -> None:
    """Set a timestamp in place, which is twice as fast as copying the result of `stamp`."""
    field.seconds, field.nanos = divmod(at_ns, NS_PER_S)


def nanoseconds(at: Timestamp) -> int:
    return at.seconds * NS_PER_S + at.nanos


def seconds(at: Timestamp) -> float:
    """Convert a timestamp to seconds, for deadlines and ages.

    The result is rounded, so use `nanoseconds` to compare timestamps for equality.
    """
    return at.seconds + at.nanos / NS_PER_S
