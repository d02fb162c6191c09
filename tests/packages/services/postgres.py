"""A real PostgreSQL on the machines of a site, with its data in a volume."""

import shlex
import tempfile
from pathlib import Path

from tests.cluster.waiting import until
from tests.images import postgres
from tests.packages.machines.host import SystemdHost
from tests.packages.machines.site import SystemdSite
from tests.repo import tree


def import_image(site: SystemdSite, host: SystemdHost) -> None:
    """Import the image `postgres` into the cluster, which then has the only copy."""
    with tempfile.TemporaryDirectory(dir=site.shared) as name:
        scratch = Path(name)
        postgres.make(scratch / "layout", "15", tree.ROOT / ".cache/packages", scratch)
        host.run(
            f"tar -C /mnt/shared/{scratch.name}/layout -cf postgres.tar .;"
            "diegod image import postgres.tar --name postgres; rm postgres.tar"
        )


def start(host: SystemdHost, *, cell: str = "", flags: str = "") -> None:
    """Create the volume `data` and the LRP `db`."""
    host.run(f"diegod volume create data --size 1024 {f'--cell {cell}' if cell else ''}")
    host.run(
        "diegod lrp run db --image postgres --user postgres --memory 512 --port 5432 "
        "-e POSTGRES_PASSWORD=example -e 'POSTGRES_INITDB_ARGS=--no-sync --data-checksums' "
        f"-v data:/var/lib/postgresql/data {flags}"
    )
    wait(host)


def wait(host: SystemdHost, within_s: float = 240) -> None:
    command = "diegod exec db/0 -- pg_isready"
    until("PostgreSQL is ready", lambda: not host.run(command, check=False).returncode, within_s)


def sql(host: SystemdHost, statement: str) -> str:
    return host.run(f"diegod exec db/0 -- psql -qAtc {shlex.quote(statement)}").stdout.strip()
