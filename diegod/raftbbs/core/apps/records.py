"""Reads an app, its releases, and its LRPs and tasks."""

from collections.abc import Iterable, Iterator

from diegod.models.errors import Reason
from diegod.models.lifecycle.apps import app_key
from diegod.models.network import claims
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import View
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App, DesiredLrp, Task


def find_app(view: View, domain: str, name: str) -> App | None:
    return view.get(App, app_key(domain, name))


def app_not_found(domain: str, name: str) -> Refused:
    return Refused(Reason.RESOURCE_NOT_FOUND, f'app "{name}" not found in domain {domain}')


def release_key(domain: str, app: str, number: int) -> str:
    return f"{app_key(domain, app)}/v{number}"


def release_of(view: View, app: App, number: int) -> Release | None:
    return view.get(Release, release_key(app.domain, app.name, number)) if number else None


def draft_of(view: View, app: App) -> Release | None:
    """Return the last attempt of an app that has no current release. It has the number 0."""
    return view.get(Release, release_key(app.domain, app.name, 0))


def releases_of(view: View, app: App) -> list[Release]:
    """Return the retained releases, newest first."""
    releases = view.scan(Release, f"{app_key(app.domain, app.name)}/")
    return sorted((each for each in releases if each.number), key=lambda each: -each.number)


def added_by(releases: Iterable[Release], by: str, requested: Release) -> Release | None:
    """Return the release that this caller's request has added."""
    origin = (by, requested.request_id)
    return next((each for each in releases if (each.by, each.request_id) == origin), None)


def lrps_of(view: View, app: App) -> Iterator[DesiredLrp]:
    holders = view.holders(claims.app_lrps(app.domain, app.name))
    return filter(None, (view.desired_lrp(each.process_guid) for each in holders))


def tasks_of(view: View, app: App) -> Iterator[Task]:
    holders = view.holders(claims.app_tasks(app.domain, app.name))
    return filter(None, (view.task(each.process_guid) for each in holders))
