"""The result of waiting for something: a message and an exit status."""

from dataclasses import dataclass


@dataclass(frozen=True)
class WaitResult:
    """The command's exit status and the message to print."""

    status: int
    message: str
    runs: bool = False  # all instances are running, so there are logs to point to
