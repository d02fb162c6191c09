"""Reads the data of the list of apps, and of an app's page."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from diegod.dashboard.actions import offers
from diegod.dashboard.actions.requests import OfferFilter
from diegod.dashboard.apps import ShownApp
from diegod.dashboard.board import Board
from diegod.dashboard.deployment_rows import deployment_rows
from diegod.dashboard.git_rows import connection_row
from diegod.dashboard.setting_rows import SettingRows
from diegod.deploy.apps.pending_restart import oldest_start, outdated_variables
from diegod.deploy.apps.urls import default_hostname
from diegod.deploy.databases.records import list_databases
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import or_none
from diegod.v1.git_pb2 import GitReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.secret_pb2 import Secret

if TYPE_CHECKING:
    from diegod.client import Client

_Row = dict[str, Any]
_CONCURRENT_READS_MAX = 8


class AppViews:
    """The reads of one request."""

    def __init__(
        self, client: "Client", board: Board, ingress: GetIngressReply, now: float
    ) -> None:
        self._client, self._board, self._ingress, self._now = client, board, ingress, now
        self._slots = asyncio.Semaphore(_CONCURRENT_READS_MAX)

    async def rows(self, apps: Sequence[ShownApp]) -> list[_Row]:
        """Return the rows of the list. Each has only the last of its deployments."""
        rows = await self._rows(apps)
        for row in rows:
            del row["deployments"]
        return rows

    async def details(
        self, shown: ShownApp, apps: Sequence[ShownApp], offered: OfferFilter
    ) -> _Row:
        """`apps` are all those that the viewer can see."""
        [row] = await self._rows([shown])
        default = default_hostname(self._ingress, shown.app.name, shown.app.domain, is_taken=False)
        rollbacks = offers.rollbacks(shown, default)
        for each in row["deployments"]:
            own = (x for x in rollbacks if x.values["release"] == str(each["release"]))
            each["actions"] = offered.forms(own)
        actions = (*offers.of_app(shown, rollbacks[:1]), *offers.promotions(shown, apps))
        return row | {"actions": offered.forms(actions)}

    async def settings(self, ref: str, offered: OfferFilter) -> _Row:
        domain, _, name = ref.partition("/")
        found = await self._client.apps.get(name, domain=domain)
        databases = [x.name for x in await list_databases(self._client, domain) if x.lrp]
        default = default_hostname(self._ingress, name, domain, is_taken=False)
        return SettingRows(found, offered).form(databases, default)

    async def _rows(self, apps: Sequence[ShownApp]) -> list[_Row]:
        has_secrets = any(each.current.config.secrets for each in apps)
        domain = apps[0].app.domain if len(apps) == 1 else ""
        secrets = await self._client.secrets.list(domain=domain) if has_secrets else []
        return await asyncio.gather(*(self._row(each, secrets) for each in apps))

    async def _row(self, shown: ShownApp, secrets: Sequence[Secret]) -> _Row:
        app, lrps, git = shown.app, shown.processes.values(), None
        instances = (x for lrp in lrps for x in self._board.instances_of(lrp.process_guid))
        started = oldest_start(lrps, instances)
        async with self._slots:
            if app.is_connected:
                git = await or_none(self._client.git.get(app.name, domain=app.domain))
            outdated = await outdated_variables(self._client, shown.current, started, secrets)
        deployments = deployment_rows(shown.releases, (git or GitReply()).connection)
        for each in deployments if app.other_releases else ():
            each["has_live_commit"] = False
            each["state"] = "deployed" if each["state"] == "live" else each["state"]
        return {
            **shown.row(self._ingress, self._now),
            "git": connection_row(git, shown.current.commit.id, self._now) if git else None,
            "pending_restart": outdated,
            "deployments": deployments,
            "last": next((x for x in deployments if x["state"] != "superseded"), None),
            "live": next((x for x in deployments if x["state"] == "live"), None),
        }


async def variable_values(client: "Client", ref: str) -> Mapping[str, Any]:
    """Return the values of the app DOMAIN/NAME. The BBS hides them from a reader."""
    domain, _, name = ref.partition("/")
    config = usable_release(await client.apps.get(name, domain=domain)).config
    return {
        "app": {**config.environment_variables},
        "build": {**config.build.environment_variables},
    }
