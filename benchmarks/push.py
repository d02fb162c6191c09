"""The time from a one-line change until the new version answers through the router.

`diegod push` alternates with `diegod compose up`, which runs `buildah build` on a Dockerfile whose
dependencies are a cached layer. Both use the same base images, and a cluster with two cells.
"""

import asyncio
import json
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from benchmarks.report import ratio, rounds
from tests.cluster import ready_program
from tests.cluster.terminal import PROGRAM, Terminal
from tests.cluster.waiting import until
from tests.push import generated_apps
from tests.push.cluster import PushCluster, push_cluster
from tests.push.generated_apps import GeneratedApp
from tests.push.image_parts import INDEX_URL
from tests.push.local_buildah import local_buildah

_ROUNDS = 3
#: These rounds fill the caches of both cells, and are not measured.
_WARM_UP_ROUNDS = 2
_NPM = """
FROM node:24 AS build
WORKDIR /app
COPY package*.json ./
RUN sed -i 's|{cluster_index}|{index}|' package-lock.json && \
    npm ci --no-audit --registry {index}/npm/ --cache /tmp/npm && rm -r /tmp/npm
"""
#: Each app's port and Dockerfile. `COPY . .` is as late as possible.
_BASELINES = {
    "django": (
        8000,
        """
FROM python:3.13
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir --trusted-host packages.localhost -i {index}/pypi -r requirements.txt
CMD ["gunicorn", "shop.wsgi", "--bind", "0.0.0.0:8000"]
COPY . .
RUN python manage.py collectstatic --noinput
""",
    ),
    "express": (3000, _NPM + 'CMD ["node", "bin/www"]\nCOPY . .\n'),
    "vite": (
        80,
        _NPM + "COPY . .\nRUN npm run build\n"
        "FROM nginx:stable\nCOPY --from=build /app/dist /var/www/html\n",
    ),
}


async def run() -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        try:
            return await asyncio.to_thread(list, _measure(Path(directory)))
        finally:
            ready_program.close()


def _measure(directory: Path) -> Iterator[str]:
    with push_cluster(directory) as cluster:
        terminal = cluster.dev.terminal.with_environ(
            **local_buildah(directory, cluster.mirror.address, driver="overlay")
        )
        yield from _compare(cluster, terminal, generated_apps.generate_django(cluster))
        yield from _compare(cluster, terminal, generated_apps.generate_express(cluster))
        yield from _compare(cluster, terminal, generated_apps.generate_vite(cluster))


def _compare(cluster: PushCluster, terminal: Terminal, app: GeneratedApp) -> Iterator[str]:
    compose_file = _write_compose_file(cluster, app.name)
    commands = {
        app.name: f"push {cluster.sources / app.name}",
        f"{app.name}-baseline": f"compose -f {compose_file} up -d --build",
    }
    times: dict[str, list[float]] = {host: [] for host in commands}
    for version in range(2, 2 + _WARM_UP_ROUNDS + _ROUNDS):
        app.set_version(version)
        for host, command in commands.items():
            times[host].append(_time_until_answer(cluster, terminal, command, host, version))
            until("the old instance has stopped", lambda: _is_settled(cluster), 90)
    pushed, deployed = (each[_WARM_UP_ROUNDS:] for each in times.values())
    yield rounds(f"{app.name}: diegod push", pushed)
    yield rounds(f"{app.name}: buildah build and diegod compose up", deployed)
    yield ratio(f"{app.name}: push compared with the baseline", median(pushed), median(deployed))


def _time_until_answer(
    cluster: PushCluster, terminal: Terminal, command: str, host: str, version: int
) -> float:
    with ThreadPoolExecutor() as pool:
        started = time.monotonic()
        running = pool.submit(terminal.shell, f"{PROGRAM} {command}", 600)
        while f"version-{version}".encode() not in cluster.request(host).body:
            if running.done():
                running.result().succeeded()
            assert time.monotonic() - started < 600, f"{host} does not serve the new version"
            time.sleep(0.05)
        elapsed_s = time.monotonic() - started
        running.result().succeeded()
    return elapsed_s


def _is_settled(cluster: PushCluster) -> bool:
    instances = cluster.run("ps", "-o", "name").out.split()
    return len(instances) == len(cluster.run("lrp", "ls", "-o", "name").out.split())


def _write_compose_file(cluster: PushCluster, app: str) -> Path:
    port, dockerfile = _BASELINES[app]
    index = f"http://packages.localhost:{cluster.http_port}"
    service = {
        "build": {
            "context": str(cluster.write(app, {".dockerignore": ".venv\nnode_modules\n"})),
            "dockerfile_inline": dockerfile.format(index=index, cluster_index=INDEX_URL),
            "extra_hosts": ["packages.localhost:127.0.0.1"],
        },
        "expose": [port],
        "deploy": {"update_config": {"order": "start-first"}},
        "x-diegod": {"routes": [f"{app}-baseline.localhost={port}"], "http_check": {"path": "/"}},
    }
    files = {"compose.yaml": json.dumps({"services": {"web": service}})}
    return cluster.write(f"{app}-baseline", files) / "compose.yaml"
