"""The lifecycle of an app: when its lock expires, and when it is removed automatically."""

from collections.abc import Callable

from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import App, Task

#: The process type that receives an app's requests.
WEB = "web"
#: The feature of a brain that removes expired apps.
APP_EXPIRY = "app-expiry"
#: A lock expires this long after its last renewal.
LOCK_TTL_S = 15
#: An app without any release is retained for this long, for the log and the cache of its build.
UNRELEASED_RETAINED_S = 24 * 3600

#: Returns the task with a guid.
TaskLookup = Callable[[str], Task | None]


def app_key(domain: str, name: str) -> str:
    """Return DOMAIN/NAME. Neither part can contain a slash."""
    return f"{domain}/{name}"


def lrp_name(app: str, process_type: str) -> str:
    return app if process_type == WEB else f"{app}-{process_type}"


def unfinished_task(app: App, guid: str, find: TaskLookup) -> Task | None:
    """Return the app's pending or running task with this guid, or None.

    The guid of a deleted task can be reused, so this checks that the task belongs to the app.
    """
    task = find(guid)
    if task is None or (task.domain, task.app) != (app.domain, app.name):
        return None
    return task if task.state in (Task.PENDING, Task.RUNNING) else None


def is_release_command_running(app: App, find: TaskLookup) -> bool:
    task = unfinished_task(app, app.release_task_guid, find)
    return task is not None and task.state == Task.RUNNING


def interruptible_tasks(app: App, find: TaskLookup) -> list[Task]:
    """Return the tasks to cancel when a deployment is interrupted.

    A release command that has started may be migrating a database, so it runs to completion.
    """
    guids = [app.staging_task_guid]
    if not is_release_command_running(app, find):
        guids.append(app.release_task_guid)
    return [task for guid in dict.fromkeys(guids) if (task := unfinished_task(app, guid, find))]


def is_locked(app: App, now: float) -> bool:
    return app.HasField("lock") and now < seconds(app.lock.expires_at)


def unreleased_until(app: App) -> float | None:
    """Return the time at which an app that has no release is removed automatically.

    Return None if the app has a release, or waits for a commit.
    """
    if app.last_release or app.is_connected:
        return None
    return max(seconds(app.unlocked_at), seconds(app.lock.expires_at)) + UNRELEASED_RETAINED_S
