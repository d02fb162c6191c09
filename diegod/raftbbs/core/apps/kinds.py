"""Declares the record kinds of apps and of their releases."""

from typing import Any

from diegod.models.lifecycle.apps import app_key
from diegod.raftbbs.core.apps import deployments, locks, removal
from diegod.raftbbs.core.apps.records import find_app, release_key
from diegod.raftbbs.core.record_kind import BRAIN, USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.view import Opening, View
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App


def _app(view: View, command: Any) -> App | None:
    return find_app(view, command.domain, command.name)


def _unlock(app: App, opening: Opening, revision: int) -> Carried:
    if not app.HasField("lock"):
        return Carried.UNCHANGED
    locks.clear_lock(app, opening.at_ns)
    return Carried.CHANGED


APP_KIND = RecordKind(
    name="app",
    message=App,
    key=lambda app: app_key(app.domain, app.name),
    key_fields=("domain", "name"),
    watched=True,
    guid_fields=("name",),
    on_new_epoch=_unlock,
    commands={
        # The lock records its request.
        "lock_app": CommandRule(USER, locks.acquire, deduplicated=False),
        "renew_app_lock": CommandRule(
            USER, locks.renew, retry=_app, audited=False, deduplicated=False
        ),
        "unlock_app": CommandRule(USER, locks.unlock),
        "update_app": CommandRule(USER, deployments.update, retry=_app),
        "remove_app": CommandRule(USER, removal.remove, retry=_app),
        "continue_app_removal": CommandRule(
            USER, removal.continue_removal, audited=False, deduplicated=False
        ),
        "expire_app_lock": CommandRule(BRAIN, locks.expire, retry=_app),
        "expire_app": CommandRule(BRAIN, removal.expire, retry=_app),
        "settle_release": CommandRule(BRAIN, deployments.settle, retry=_app),
    },
)

#: Releases are not watched, because they contain the values of variables.
RELEASE_KIND = RecordKind(
    name="release",
    message=Release,
    key=lambda release: release_key(release.domain, release.app, release.number),
    key_fields=("domain", "name"),
    commands={
        "add_release": CommandRule(USER, deployments.add_release),
        "finish_release": CommandRule(USER, deployments.finish_release),
    },
)
