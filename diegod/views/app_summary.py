"""Describes an app for `app ls`, `app show` and the dashboard. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from diegod.deploy.apps.urls import route_urls
from diegod.models.lifecycle.apps import is_locked
from diegod.models.network.workload_names import name_of
from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import App, DesiredLrp


@dataclass(frozen=True)
class AppSummary:
    app: App
    processes: Mapping[str, DesiredLrp]
    ingress: GetIngressReply
    now: float

    @property
    def urls(self) -> list[str]:
        lrps = self.processes.values()
        return [url for lrp in lrps for url in route_urls(lrp.routes, self.ingress)]

    @property
    def release(self) -> str:
        """The release that the processes run, or a list if they differ."""
        current, others = self.app.current_release, self.app.other_releases
        numbers = {others.get(name_of(lrp), current) for lrp in self.processes.values()}
        return ", ".join(str(each) for each in sorted(numbers or [current]) if each)

    @property
    def expiry(self) -> str:
        if not self.app.HasField("expires_at"):
            return ""
        left_s = seconds(self.app.expires_at) - self.now
        return f"in {age(left_s)}" if left_s > 0 else "now"

    @property
    def note(self) -> str:
        app = self.app
        if app.removing:
            return "being removed"
        if is_locked(app, self.now):
            return f"{app.lock.purpose or 'deployment'} in progress, by {app.lock.by}"
        if app.pending_release:
            return f"the deployment of release {app.pending_release} was interrupted"
        if app.other_releases:
            return other_releases_text(app)
        if (
            app.current_release
            and self.processes
            and all(lrp.stopped for lrp in self.processes.values())
        ):
            return "stopped"
        if app.last_release > app.current_release:
            return f"release {app.last_release} failed"
        return "" if app.current_release else "not deployed yet"

    def form(self) -> dict[str, Any]:
        lrps = {name: json_form(lrp) for name, lrp in self.processes.items()}
        return {**json_form(self.app), "urls": self.urls, "processes": lrps}


def other_releases_text(app: App) -> str:
    """Describe the LRPs that do not run the current release, or return ""."""
    parts = ", ".join(
        f"{name} runs {f'release {number}' if number else 'another image'}"
        for name, number in sorted(app.other_releases.items())
    )
    return parts and (
        f"release {app.current_release} is not live, because {parts}. Run diegod app restart or "
        "diegod app rollback"
    )
