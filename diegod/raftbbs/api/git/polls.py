"""What the API needs from the controller that polls the repositories."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from diegod.v1.git_pb2 import GitConnection


@dataclass
class PollStatus:
    started: float = -1.0  # monotonic: when the poll with this result started
    at: float = 0.0
    error: str = ""
    failing_since: float = 0.0
    is_readable: bool = False
    preview_error: str = ""  # why the poll has updated only the app's own branch
    post_error: str = ""  # of the last commit status
    posts_failing_since: float = 0.0
    next_post: float = 0.0  # monotonic


class Polls(Protocol):
    def status(self, connection: GitConnection) -> PollStatus: ...

    async def poll(self, connections: Sequence[GitConnection]) -> None: ...

    async def lacks_branch(self, connection: GitConnection, name: str) -> bool: ...
