"""pgbench on a server from `diegod db create`, and on the same programs on the host.

The first archives its WAL, and its client is in another container. The host's server has the same
settings except for archiving, no memory limit, and a client on loopback. Both use TLS.
"""

import asyncio
import re
import signal
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from benchmarks.report import figure, ratio
from diegod.database_tools.layout import RUNTIME
from diegod.engines.postgres import POSTGRES
from tests.cluster import ready_program
from tests.cluster.waiting import until
from tests.databases.databases import Databases
from tests.images import packing
from tests.push.cluster import push_cluster

_ROUNDS = 5
_INITIALIZE = ("pgbench", "--initialize", "--quiet", "--scale=10")
_PGBENCH = ("pgbench", "--client=4", "--jobs=2", "--time=15")


async def run() -> list[str]:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # /tmp can be in memory
        try:
            return await asyncio.to_thread(list, _measure(Path(directory)))
        finally:
            ready_program.close()


def _measure(directory):
    with push_cluster(directory, cells=1) as cluster:
        db = Databases(cluster)
        db.run("create", "bench")
        with _on_host(cluster, directory / "root") as on_host:
            clients = {
                "diegod db": lambda *argv: cluster.run(*db.client_task("bench"), *argv).out,
                "PostgreSQL on the host": on_host,
            }
            rates = {name: [] for name in clients}
            for client in clients.values():
                client(*_INITIALIZE)
            for _ in range(_ROUNDS):
                for name, client in clients.items():
                    rates[name].append(float(re.search(r"tps = ([\d.]+)", client(*_PGBENCH))[1]))
    for name, each in rates.items():
        yield f"{figure(name, median(each), 'transactions/s')}   {[*map(round, each)]}"
    yield ratio("diegod db, compared with the host", *map(median, rates.values()))


@contextmanager
def _on_host(cluster, root):
    """Run a server from a copy of the container's files. Yield a function that runs a client."""
    for name in ("dev", "data"):
        (root / name).mkdir(parents=True)
    paths = f"bin lib* usr etc {RUNTIME[1:]}/*.conf {RUNTIME[1:]}/server.*"
    # The host can have a user postgres with another uid.
    pack = f"tar -c --numeric-owner --ignore-failed-read {paths}"
    copy = f"diegod exec bench sh -c '{pack}' | tar -xC {root}"
    cluster.dev.terminal.shell(copy, 300).succeeded()
    packing.run("chroot", str(root), "chown", "postgres", "/data", RUNTIME)
    (root / RUNTIME[1:] / "hba.conf").write_text("host all all 127.0.0.1/32 trust\n")
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    enter = (
        *("unshare", "--mount", "sh", "-c", 'mount --rbind /dev "$0/dev" && exec "$@"', str(root)),
        *("chroot", "--userspec=postgres", str(root), "env", "-i", "PGHOST=127.0.0.1"),
        *(f"PGPORT={port}", f"PATH=/usr/lib/postgresql/{POSTGRES.major}/bin:/usr/bin"),
    )
    packing.run(*enter, "initdb", "--data-checksums", "--locale=en_US.UTF-8", "/data")
    settings = (f"--config-file={RUNTIME}/postgresql.conf", "--archive-mode=off", "-h127.0.0.1")
    command = [*enter, "postgres", "-D/data", *settings, "--log-min-messages=fatal"]
    with subprocess.Popen(command) as server:
        try:
            until(
                "the server is ready", lambda: not subprocess.call([*enter, "pg_isready", "-q"]), 60
            )
            yield lambda *argv: packing.run(*enter, *argv)
        finally:
            server.send_signal(signal.SIGINT)
