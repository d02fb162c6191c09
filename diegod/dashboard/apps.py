"""Reads the apps and their releases, and builds the common part of their rows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from diegod.dashboard.board import Board
from diegod.dashboard.rights import has_domain
from diegod.deploy.apps.tasks import read_failure_cause
from diegod.deploy.lookup.apps import processes
from diegod.deploy.lookup.workloads import or_none
from diegod.models.lifecycle.apps import is_locked
from diegod.specs.apps.bindings import app_bindings
from diegod.v1.app_pb2 import Release
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import App, DesiredLrp, Task
from diegod.v1.user_pb2 import User
from diegod.views.app_summary import AppSummary, other_releases_text

if TYPE_CHECKING:
    from diegod.client import Client

_LOG_TIMEOUT_S = 3.0


@dataclass(frozen=True)
class ShownApp:
    app: App
    releases: Sequence[Release]  # newest first
    processes: Mapping[str, DesiredLrp]
    build_cause: str  # from the log of the last build, if that has failed

    @property
    def key(self) -> str:
        return f"{self.app.domain}/{self.app.name}"

    @property
    def current(self) -> Release:
        return next((x for x in self.releases if x.number == self.app.current_release), Release())

    @property
    def failed_release(self) -> Release | None:
        return next((each for each in self.releases[:1] if each.state == Release.FAILED), None)

    @property
    def databases(self) -> list[str]:
        """The names of the app's bound databases.

        Before its first successful push, an app has the bindings of its last attempt.
        """
        number = self.app.current_release or self.app.last_release
        configs = (each.config for each in self.releases if each.number == number)
        return sorted(name for each in configs for name in app_bindings(each, self.app.name))

    def row(self, ingress: GetIngressReply, now: float) -> Mapping[str, Any]:
        """Return the app's row. It omits process states, which are on the live cards."""
        summary = AppSummary(self.app, self.processes, ingress, now)
        return {
            "key": self.key,
            "name": self.app.name,
            "domain": self.app.domain,
            "urls": summary.urls,
            "note": summary.note,
            "expiry": summary.expiry,
            "release": self.app.current_release,
            "not_live": other_releases_text(self.app),
            "processes": [{"name": k, "lrp": v.process_guid} for k, v in self.processes.items()],
            "databases": self.databases,
            "build": self.app.staging_task_guid,
            "build_cause": self.build_cause,
            "is_removing": self.app.removing,
            "is_interrupted": bool(self.app.pending_release),
            "is_busy": is_locked(self.app, now),
            "has_release_command": bool(self.app.release_task_guid),
        }


class AppReader:
    def __init__(self, client: "Client", board: Board) -> None:
        self._client, self._board = client, board
        #: Keyed by the revision of the app's row, which changes with each release.
        self._releases: dict[tuple[str, str, int], Sequence[Release]] = {}
        self._build_causes: dict[str, str] = {}  # by the guid of a failed build

    async def read(self, user: User) -> list[ShownApp]:
        """Return the apps of the user's domains. Raises DomainError."""
        apps = {
            _key(app): app for app in await self._client.apps.list() if has_domain(user, app.domain)
        }
        releases = {key: self._releases.get(key) or await self._read(apps[key]) for key in apps}
        self._releases = releases
        lrps: dict[tuple[str, str], list[DesiredLrp]] = {}
        for lrp in self._board.lrps.values():
            lrps.setdefault((lrp.domain, lrp.app), []).append(lrp)
        builds = {key: app.staging_task_guid for key, app in apps.items()}
        self._build_causes = {k: v for k, v in self._build_causes.items() if k in builds.values()}
        causes = {key: await self._build_cause(guid) for key, guid in builds.items()}
        return [
            ShownApp(app, releases[key], processes(lrps.get(key[:2], ())), causes[key])
            for key, app in apps.items()
        ]

    async def _build_cause(self, guid: str) -> str:
        if guid not in self._build_causes and self._board.has_task_failed(guid):
            task = await or_none(self._client.tasks.get(guid)) or Task()
            client = self._client.with_timeout(_LOG_TIMEOUT_S)
            self._build_causes[guid] = await read_failure_cause(client, task)
        return self._build_causes.get(guid, "")

    async def _read(self, app: App) -> Sequence[Release]:
        return await or_none(self._client.apps.releases(app.name, domain=app.domain)) or []


def _key(app: App) -> tuple[str, str, int]:
    return app.domain, app.name, app.provenance.revision
