"""Serves `/view/…`: the data of the pages for routes, volumes, projects and charts.

A page requests its data while it is visible, so the cluster is not queried for any other page. A
user who is restricted to domains gets only the records of those domains.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from diegod.dashboard import commands
from diegod.dashboard.board import Board
from diegod.dashboard.chart_sampler import ChartSampler
from diegod.dashboard.projects import ProjectFinder
from diegod.dashboard.replication_rows import replication_row
from diegod.dashboard.route_rows import RouteRows, certificate_rows, router_rows
from diegod.dashboard.volume_rows import backed_up_volume, volume_row
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.models.errors import DomainError, Reason
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Task, TaskSchedule
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_View = Mapping[str, Any]
_IsOwn = Callable[[str], bool]
_NO_ROUTERS = (
    "No router has reported its ports and certificates, so routes have no links. Either no router "
    "is running, or the routers or BBS members run release 0.2."
)


class PageViews:
    def __init__(
        self, client: "Client", board: Board, clock: Clock, context: str | None, user: str
    ) -> None:
        """`user`: the name in the client's certificate."""
        self._client, self._board, self._clock = client, board, clock
        self._context, self._user = context, user
        self._sampler = ChartSampler(client, board, clock)
        self._finder = ProjectFinder(client, board)

    async def read(self, name: str, ref: str) -> _View | None:
        """Return None if there is no such view. Raises DomainError."""
        views: Mapping[str, Callable[[_IsOwn, str], Awaitable[_View]]] = {
            "charts": self._charts,
            "projects": self._projects,
            "routes": self._routes,
            "volumes": self._volumes,
        }
        return await views[name](await self._own_domains(), ref) if name in views else None

    async def _own_domains(self) -> _IsOwn:
        users = await self._client.users.list()
        domains = {domain for each in users if each.name == self._user for domain in each.domains}
        return lambda domain: not domains or domain in domains

    async def _charts(self, is_own: _IsOwn, ref: str) -> _View:
        own = [guid for guid, row in self._board.lrps.items() if is_own(row.domain)]
        if not ref:
            return await self._sampler.overview(own)
        if ref not in own:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, f"LRP {ref} not found in your domains")
        return await self._sampler.of_lrp(ref)

    async def _projects(self, is_own: _IsOwn, ref: str) -> _View:
        rows = await self._finder.projects(is_own)
        return {
            "projects": [
                {**row, "commands": self._commands(commands.of_project(row["name"]))}
                for row in rows
            ]
        }

    async def _routes(self, is_own: _IsOwn, ref: str) -> _View:
        """The BBS has already removed the certificates and problems of other domains."""
        domains = {each.domain.domain: each.domain for each in await self._client.domains.list()}
        ingress, note = await self._ingress()
        routes = RouteRows(ingress, domains).of(self._board.lrps.values())
        return {
            "routes": [
                {**row, "commands": self._route_commands(row)}
                for row in routes
                if is_own(row["domain"])
            ],
            "certificates": certificate_rows(ingress),
            "routers": router_rows(ingress),
            "note": note,
        }

    async def _ingress(self) -> tuple[GetIngressReply, str]:
        """Also return why the reply is incomplete. The routes are useful without it."""
        try:
            ingress = await self._client.ingress.get()
        except DomainError as error:
            return GetIngressReply(), f"Routers and certificates are not available: {error.message}"
        if not ingress.routers:
            return ingress, _NO_ROUTERS
        return ingress, "The list of certificates may be incomplete." if ingress.is_partial else ""

    def _route_commands(self, row: _View) -> list[_View]:
        if row.get("is_tcp") or row["automatic"]:
            return []
        target = row["maintenance"]["target"] if row["maintenance"] else ""
        return self._commands(commands.of_route(row["name"], target))

    async def _volumes(self, is_own: _IsOwn, ref: str) -> _View:
        schedules: dict[tuple[str, str], list[TaskSchedule]] = {}
        for each in await self._client.schedules.list():
            schedules.setdefault((each.domain, backed_up_volume(each.task)), []).append(each)
        backups: dict[tuple[str, str], list[Task]] = {}
        for task in self._board.backups:
            backups.setdefault((task.domain, backed_up_volume(task)), []).append(task)
        rows, now = [], self._clock.wall()
        statuses = await self._client.volumes.list(with_lag=True)
        is_present = await read_presence(self._client, statuses)
        for status in statuses:
            key = (status.volume.domain, status.volume.name)
            if is_own(status.volume.domain):
                scheduled = schedules.get(key, [])
                row = volume_row(status, scheduled, backups.get(key, ()), now)
                suggested = self._commands(commands.of_volume(status.volume, scheduled))
                replication = replication_row(status, is_present, now)
                rows.append({**row, "replication": replication, "commands": suggested})
        return {"volumes": rows}

    def _commands(self, suggested: Iterable[commands.Command]) -> list[_View]:
        return [
            {"what": what, "command": commands.command_line(words, self._context)}
            for what, words in suggested
        ]
