"""A user whose client calls the leader in this process."""

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.dashboard.page_caller import PageCaller
from diegod.world import SystemClock
from tests.unit.raftbbs.api.teams import ADMIN


class LeaderUser(PageCaller):
    def __init__(self, leader):
        self._teams, self.lines, self.requests = leader.teams, [], []
        self.connected = Client.over(Connection(self, self._close))
        super().__init__(self.connected, SystemClock(), self.lines.append)

    async def call(self, name, request, timeout_s=None):
        self.requests.append((name.removeprefix("diegod.v1."), request))
        return await self._teams.handlers[name](request, ADMIN)

    def stream(self, name, request):
        return self._teams.handlers[name](request, ADMIN)

    def sent(self, name):
        return [request for each, request in self.requests if each == name]

    async def _close(self):
        return None
