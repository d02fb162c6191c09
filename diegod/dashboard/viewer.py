"""The dashboard's state for one identity. Viewers share nothing, so none sees another's rows."""

from typing import TYPE_CHECKING

from diegod.dashboard.actions.running import RunningActions
from diegod.dashboard.board import Board
from diegod.dashboard.following import ClusterFollower
from diegod.dashboard.views import PageViews
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client


class Viewer:
    def __init__(self, client: "Client", clock: Clock, context: str | None = None) -> None:
        """`context` appears in the commands that pages show. None: the current one."""
        self.client, self.clock, self.context = client, clock, context
        self.board = Board()
        self.follower = ClusterFollower(client, self.board, clock, context)
        self.views = PageViews(client, self.board, clock, context)
        self.actions = RunningActions(client, clock, context)
