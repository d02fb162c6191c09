"""The size parameters of a run."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Sizes:
    rows: int = 250_000  # present before anything is measured
    rounds: int = 5  # how often the two clusters alternate
    bulk: int = 5_000  # writes per round, through the bulk API
    singles: int = 2_000  # writes per round, 256 in flight
    lone: int = 500  # sequential writes
    flushes: int = 50  # sequential writes under strace
    failovers: int = 50
    streams: int = 1_000  # each receives one write, at a total of 100 writes per second
    channels: int = 51
    idle_s: int = 60
    delay_ms: float = 5.0  # added to each flush in the part `slow-disk`
