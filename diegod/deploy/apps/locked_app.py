"""An app whose lock this deployment holds."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.events import StepDetail, StepStarted
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.bindings import switched_databases
from diegod.v1.app_pb2 import AppConfig, GetAppReply, Release
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.app_locks import HeldAppLock


@dataclass
class LockedApp:
    caller: Caller
    client: "Client"
    lock: "HeldAppLock"
    cause: str  # the command, such as "diegod push"
    current: Release | None  # the release that serves
    has_waited: bool = False  # for another deployment
    is_changing: bool = False  # its LRPs may differ from the current release
    undone_release: int = 0  # the release of a lost client that has failed since the last command

    @property
    def name(self) -> str:
        return self.lock.app.name

    @property
    def domain(self) -> str:
        return self.lock.app.domain

    @property
    def config(self) -> AppConfig | None:
        return self.current.config if self.current else None

    def switches_database(self, release: Release) -> bool:
        """Whether undoing this release's rollout would return the app to an old database."""
        present = (self.config or AppConfig()).secrets
        return bool(switched_databases(present, release.config.secrets, self.name))

    def require_release(self) -> Release:
        if self.current is None:
            command = self.command("connect") if self.lock.app.is_connected else "diegod push"
            raise DeployError(
                Reason.RESOURCE_CONFLICT,
                f"no push of {self.name} has succeeded yet. Run {command}, which also accepts "
                "variables, secrets and sizes",
            )
        return self.current

    def step(self, message: str) -> None:
        self.caller.report(StepStarted(message))

    def detail(self, message: str) -> None:
        self.caller.report(StepDetail(message))

    def command(self, verb: str) -> str:
        """Return a `diegod app` command for this app, for a hint."""
        flag = f" -d {self.domain}" if isinstance(self.client.domain, FlaggedDomain) else ""
        return f"{self.caller.cli} app {verb} {self.name}{flag}"

    async def lrps(self) -> dict[str, DesiredLrp]:
        """Return its LRPs with their definitions, by name."""
        return await app_lrps(
            self.client, await self.client.apps.get(self.name, domain=self.domain)
        )


async def app_lrps(client: "Client", found: GetAppReply) -> dict[str, DesiredLrp]:
    rows = (each for each in found.lrps if not each.removing)
    return {name_of(row): (await client.lrps.get(row.process_guid)).desired_lrp for row in rows}
