"""Serves `/view/…`: the data for apps, databases, projects, routes, volumes and charts.

A page requests its data while it is visible, so the cluster is not queried for any other page. A
user who is restricted to domains gets only the records of those domains.
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from diegod.dashboard import commands
from diegod.dashboard.actions import database_offers, offers
from diegod.dashboard.actions.requests import ActionRequest, OfferFilter
from diegod.dashboard.app_views import AppViews, variable_values
from diegod.dashboard.apps import AppReader
from diegod.dashboard.board import Board
from diegod.dashboard.chart_sampler import ChartSampler
from diegod.dashboard.database_rows import database_key, database_row
from diegod.dashboard.history import history_view
from diegod.dashboard.projects import ProjectFinder
from diegod.dashboard.replication_rows import replication_row
from diegod.dashboard.rights import has_domain, read_user
from diegod.dashboard.route_rows import RouteRows, certificate_rows, router_rows
from diegod.dashboard.volume_rows import backed_up_volume, volume_row
from diegod.deploy.databases.inspection import summarize, summarizer
from diegod.deploy.databases.records import list_databases
from diegod.deploy.lookup.replica_cells import read_presence
from diegod.deploy.lookup.workloads import caller_domain
from diegod.engines.registry import installed_engines
from diegod.models.errors import DomainError, Reason
from diegod.specs.databases.credentials import binding_of
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Task, TaskSchedule
from diegod.v1.user_pb2 import User
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_View = Mapping[str, Any]
_NO_ROUTERS = "No router has reported its ports and certificates, so routes have no links."


class PageViews:
    def __init__(self, client: "Client", board: Board, clock: Clock, context: str | None) -> None:
        self._client, self._board, self._clock, self._context = client, board, clock, context
        self._app_reader = AppReader(client, board)
        self._sampler = ChartSampler(client, board, clock)
        self._finder = ProjectFinder(client, board)

    async def read(self, name: str, ref: str) -> _View | None:
        """Return None if there is no such view. Raises DomainError."""
        views: Mapping[str, Callable[[User, str], Awaitable[_View]]] = {
            "apps": self._apps,
            "charts": self._charts,
            "databases": self._databases,
            "history": self._history,
            "projects": self._projects,
            "routes": self._routes,
            "settings": self._settings,
            "variables": lambda _, ref: variable_values(self._client, ref),
            "volumes": self._volumes,
        }
        return await views[name](await read_user(self._client), ref) if name in views else None

    async def _apps(self, user: User, ref: str) -> _View:
        """Return all apps, or the app `ref` (DOMAIN/NAME) with its deployments and actions."""
        known = await self._app_reader.read(user)
        apps = [each for each in known if ref in ("", each.key)]
        ingress = (await self._ingress())[0] if apps else GetIngressReply()
        views = AppViews(self._client, self._board, ingress, self._clock.wall())
        if ref:
            return {"apps": [await views.details(x, known, self._filter(user)) for x in apps]}
        return {"apps": await views.rows(apps)}

    async def _settings(self, user: User, ref: str) -> _View:
        views = AppViews(self._client, self._board, (await self._ingress())[0], self._clock.wall())
        return await views.settings(ref, self._filter(user))

    async def _charts(self, user: User, ref: str) -> _View:
        own = [guid for guid, row in self._board.lrps.items() if has_domain(user, row.domain)]
        if not ref:
            return await self._sampler.overview(own)
        if ref not in own:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, f"LRP {ref} not found in your domains")
        return await self._sampler.of_lrp(ref)

    async def _history(self, user: User, ref: str) -> _View:
        own = [row for row in self._board.lrps.values() if has_domain(user, row.domain)]
        return await history_view(self._client, own, ref, self._clock.wall())

    async def _databases(self, user: User, ref: str) -> _View:
        """Return all databases, or the database `ref` (DOMAIN/NAME) with its details."""
        domain = ref.rpartition("/")[0]
        listed = await list_databases(self._client, domain, with_reports=True)
        found = [x for x in listed if has_domain(user, x.domain) and ref in ("", database_key(x))]
        apps = await self._app_reader.read(user) if found else []
        users: defaultdict[str, defaultdict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
        for shown in apps:
            for name in shown.databases:
                users[shown.app.domain][name].add(shown.app.name)
        if ref:
            summaries = await summarize(self._client, found)
            secrets = await self._client.secrets.list(domain=domain)
            for binding in (binding_of(each.name) for each in secrets):
                if binding.prefix:  # any other belongs to an app, which can have been removed
                    users[domain][binding.database].add(binding.name)
        else:  # without requests for each database
            summary_with = await summarizer(self._client, found)
            summaries = [summary_with(x, users[x.domain][x.name]) for x in found]
        rows, names = [], [each.app.name for each in apps if each.app.domain == domain]
        for database, summary in zip(found, summaries, strict=True):
            row = database_row(database, summary, self._clock.wall(), self._context)
            backups, now = self._board.backups, self._clock.wall()
            offered = database_offers.of_database(
                database, summary, listed, names, users[domain], backups, now
            )
            suggested = self._commands(commands.of_database(summary))
            actions = self._offered(user, offered if ref else ())
            rows.append(row | {"commands": suggested, "actions": actions})
        own = caller_domain(self._client)
        engines = {each.name: each.title for each in installed_engines()}
        domain = own if has_domain(user, own) else user.domains[0]
        new = database_offers.of_new_database(domain, engines)
        return {"databases": rows, "actions": self._offered(user, new)}

    async def _projects(self, user: User, ref: str) -> _View:
        rows = [*map(dict, await self._finder.projects(partial(has_domain, user)))]
        for row in rows:
            lrps = filter(None, (self._board.lrps.get(e.get("lrp")) for e in row["services"]))
            row["commands"] = self._commands(commands.of_project(row["name"]))
            row["actions"] = self._offered(user, offers.of_project(row["name"], lrps))
        return {"projects": rows}

    async def _routes(self, user: User, ref: str) -> _View:
        """Return the routes, certificates and routers.

        The BBS has already removed the certificates and problems of other domains.
        """
        domains = {each.domain.domain: each.domain for each in await self._client.domains.list()}
        ingress, note = await self._ingress()
        routes = RouteRows(ingress, domains).of(self._board.lrps.values())
        return {
            "routes": [
                {**row, "commands": self._route_commands(row)}
                for row in routes
                if has_domain(user, row["domain"])
            ],
            "certificates": certificate_rows(ingress),
            "routers": router_rows(ingress),
            "note": note,
        }

    async def _ingress(self) -> tuple[GetIngressReply, str]:
        """Return the ingress state, and a note if it is incomplete.

        The list of routes is useful even without that state.
        """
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

    async def _volumes(self, user: User, ref: str) -> _View:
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
            if has_domain(user, status.volume.domain):
                scheduled = schedules.get(key, [])
                row = volume_row(status, scheduled, backups.get(key, ()), now)
                suggested = self._commands(commands.of_volume(status.volume, scheduled))
                replication = replication_row(status, is_present, now)
                offered = offers.of_backups(scheduled, has_offsite=status.has_offsite_repository)
                row = {**row, "replication": replication, "commands": suggested}
                rows.append({**row, "actions": self._offered(user, offered)})
        is_admin = user.role == User.ADMIN
        has_offsite = is_admin and bool((await self._client.status()).backups.repository)
        of_cluster = offers.of_backups((), has_offsite=has_offsite)
        return {"volumes": rows, "actions": self._offered(user, of_cluster)}

    def _offered(self, user: User, found: Iterable[ActionRequest]) -> list[_View]:
        return self._filter(user).forms(found)

    def _filter(self, user: User) -> OfferFilter:
        return OfferFilter(user, caller_domain(self._client), self._context)

    def _commands(self, suggested: Iterable[commands.Command]) -> list[_View]:
        return [
            {"what": what, "command": commands.command_line(words, self._context)}
            for what, words in suggested
        ]
