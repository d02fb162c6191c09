"""The time of an app's first push, and of the push of a one-line change, in each language.

The cell already has the base images, and the package index is local.
"""

import asyncio
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from benchmarks.report import ratio, rounds
from tests.cluster import ready_program
from tests.push import language_apps
from tests.push.cluster import PushCluster, push_cluster
from tests.push.database import BIND, running_database
from tests.push.language_images import IMAGES

_CHANGES = 3
#: The flags of each app's first push.
_APPS = {
    language_apps.gin: (),
    language_apps.axum: (),
    language_apps.spring: BIND,
    language_apps.gradle: (),
    language_apps.rails: (*BIND, "-e", "SECRET_KEY_BASE=key"),
    language_apps.laravel: BIND,
}


async def run() -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        try:
            return await asyncio.to_thread(list, _measure(Path(directory)))
        finally:
            ready_program.close()


def _measure(directory: Path) -> Iterator[str]:
    with push_cluster(directory, cells=1) as cluster:
        for image in (*IMAGES, "node:24-slim"):
            cluster.add_images(image)
            cluster.run("task", "run", "--rm", "--image", image, "--", "true")
        for create, flags in _APPS.items():
            app = create(cluster)
            with running_database(cluster):
                first, changes = _time_push(cluster, app.name, *flags), []
                for version in range(2, 2 + _CHANGES):
                    app.set_version(version)
                    changes.append(_time_push(cluster, app.name))
                    cluster.await_text(app.name, f"version-{version}")
                cluster.run("app", "rm", app.name)
            yield rounds(f"{app.name}: first push", [first])
            yield rounds(f"{app.name}: push of a one-line change", changes)
            yield ratio(f"{app.name}: change compared with the first push", median(changes), first)


def _time_push(cluster: PushCluster, app: str, *flags: str) -> float:
    started = time.monotonic()
    cluster.try_push(app, *flags).succeeded()
    return time.monotonic() - started
