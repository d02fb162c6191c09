"""A small server runs a site, an app and its database, with one core, 1 GB and a 10 GB disk.

The tests share the server, and run in order.
"""

import json
import re
from contextlib import ExitStack

import pytest

from tests.cluster.waiting import until
from tests.packages.services.app_sources import (
    add_settings,
    start_package_index,
    start_registry,
    write_files,
)
from tests.packages.services.request_load import no_request_lost

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

DATA = "/var/lib/diegod"
PROCFILE = 'web: gunicorn app:app\nrelease: python -c "import app; print(app.count())"\n'


def start_server(site, stack, directory):
    settings = start_registry(stack, site, directory)
    host = site.boot("m1", 1, memory_mb=960, cpus=1, data_mb=7500)
    add_settings(host, f'{settings}[router]\ndomain = "example.com"\n')
    host.run(f"diegod init prod --host {host.address} --role bbs --role cell --role router")
    host.run("diegod user add ann --role operator; diegod config set dashboard.host ui.example.com")
    start_package_index(site, host)
    host.run("diegod db create db", timeout_s=900)
    write_files(host)
    host.run("cat > visits/Procfile; mkdir hello; echo one > hello/index.html", input=PROCFILE)
    return host


@pytest.fixture(scope="module")
def server(module_site, tmp_path_factory):
    with ExitStack() as stack:
        yield start_server(module_site, stack, tmp_path_factory.mktemp("images"))


def page(server, app):
    return server.run(f"curl -fsS -H 'Host: {app}.example.com' {server.address}").stdout


def serving(site, server, app):
    return no_request_lost(site, server.address, name=f"{app}.example.com", pause_s=0.25)


def test_a_site_and_an_app_update_without_downtime_while_the_database_runs(module_site, server):
    cell = json.loads(server.run("diegod cell ls -o json").stdout)["cell"]
    assert cell["capacity"]["memory_mb"] == 640
    server.run("diegod push hello")
    server.run("diegod push visits --db db", timeout_s=600)
    with serving(module_site, server, "hello"), serving(module_site, server, "visits"):
        server.run("echo two > hello/index.html; diegod push hello")
        server.run("sed -i 's/} visits/} calls/' visits/app.py; diegod push visits", timeout_s=600)
    assert page(server, "hello") == "two\n"
    assert page(server, "visits").endswith(" calls\n")
    server.run("diegod app run visits --rm -- python -c 'b\"x\" * 100_000_000'")


def test_the_database_is_restored_and_imported_next_to_the_app(module_site, server):
    with serving(module_site, server, "visits"):
        for command in ("restore db --as copy", "export db - | diegod db import db - --as copy"):
            server.run(f"diegod db {command}", timeout_s=600)
            count = server.run("diegod db shell copy -- -Atc 'select count(*) from visits'")
            assert int(count.stdout) > 0
            server.run("diegod db rm copy --delete-data")


@pytest.mark.parametrize("flags", ["", "--build-memory 640"])
def test_a_build_that_runs_out_of_memory_harms_only_itself(module_site, server, flags):
    """With the flag, the cell's limit is reached before that of the build."""
    server.run(
        "mkdir -p greedy; cd greedy; echo . > requirements.txt; echo 'web: true' > Procfile;"
        "echo 'data = [b\"x\" * 2**20 for _ in range(2000)]' > backend.py; cat > pyproject.toml",
        input='[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
    )
    pids = "pgrep -f 'role[=]|gunicor[n]|ngin[x]:|checkpointe[r]'"
    before = server.run(pids).stdout
    with serving(module_site, server, "hello"), serving(module_site, server, "visits"):
        done = server.run(f"diegod push greedy {flags}", check=False, timeout_s=600)
    assert done.returncode == 1, done.stderr
    assert re.search("the build ran out of memory.*--build-memory", done.stderr), done.stderr
    assert server.run(pids).stdout == before


@pytest.mark.parametrize(
    ("command", "status", "text"),
    [
        ("push hello --build-memory 1g", 6, "Lower --build-memory"),
        ("push hello -m 1g", 6, "Lower -m"),
        ("push hello -m 630", 6, "old and new instance need 646 MB"),
        ("push visits -m 384", 6, "the release command cannot be placed"),
        ("app scale visits -m 1g", 6, "Lower -m"),
        ("app run visits -m 1g -- true", 125, "Lower -m"),
        ("task run -m 1g true", 125, "Lower -m"),
    ],
)
def test_a_workload_that_can_never_fit_fails_at_once(server, command, status, text):
    done = server.run(f"diegod {command}", check=False)
    assert done.returncode == status, done.stderr
    assert text in done.stderr
    assert "Uploading" not in done.stderr


def create_workloads(server):
    server.run("diegod app rm visits --yes", check=False)  # its memory is needed
    server.run(
        "diegod push hello; diegod volume create files --size 100m;"
        "diegod lrp run writer -m 16 -v files:/files -- sh -c 'echo a > /files/a; exec sleep 999';"
        "diegod task run --detach --name job -m 8 sleep 999; diegod wait job --for running;"
        "diegod app schedule hello tick --cron '* * * * *' -- true;"
        "echo '{kind: task, rootfs: \"preloaded:busybox\", action: {run: {path: id}}}'"
        " > tock.yaml; diegod task schedule tock --cron '* * * * *' tock.yaml;"
        "mkdir -p shop; cd shop; cat > compose.yaml; diegod compose up --detach",
        input="services: {a: {image: 'nginx:stable', entrypoint: sleep 999, mem_limit: 16m, "
        "init: true, volumes: ['data:/data']}}\nvolumes: {data: {}}\n",
    )


REMOVALS = (
    "diegod app scale hello web=0",
    "diegod app stop hello",
    "diegod app schedule hello tick --rm",
    "diegod app rm hello --yes",
    "diegod task schedule pause tock",
    "diegod task schedule rm tock",
    "diegod task cancel job",
    "diegod task rm job",
    "diegod lrp stop writer",
    "diegod lrp rm writer",
    "diegod volume rm files --yes",
    "cd shop; diegod compose stop",
    "cd shop; diegod compose down --volumes --yes",
    "diegod image prune",
)


def fill_disk(server):
    """Use the last block, as a container that continues to write would.

    Each size has few steps, because the cell can free hundreds of megabytes during the smallest.
    """
    fill = (
        f"cd {DATA}; touch filler; sync -f .; for size in 256m 16m 1m 64k 4k; do "
        "for _ in $(seq 32); do fallocate -o $(stat -c %s filler) -l $size filler || break; done; "
        "done; stat -f -c %a ."
    )
    until("no block is free", lambda: server.run(fill).stdout == "0\n", 60)


def stored_volumes(server):
    return len(server.run(f"find {DATA}/cell/volumes -name volume.json").stdout.split())


def test_workloads_can_be_stopped_and_removed_on_a_full_disk(server):
    def is_reported():
        fill_disk(server)  # the cell's cleanup frees some space again
        return "has 0 MB of free disk space" in server.run("diegod status").stdout

    create_workloads(server)
    until("the leader notices", is_reported, 60)
    assert server.run("diegod task run --detach true", check=False).returncode == 4
    for command in REMOVALS:
        fill_disk(server)
        server.run(command, timeout_s=90)
    until("they exit", lambda: not server.run("pgrep 'sleep|nginx'", check=False).stdout, 60)
    until("only the database has a volume", lambda: stored_volumes(server) == 1, 60)


def test_a_volume_can_be_removed_after_a_reboot_with_a_full_disk(module_site, server):
    units = "diegod-control diegod-cell"
    server.run(f"systemctl disable {units}; sync -f {DATA}")  # the reboot itself frees some blocks
    server.power_off()
    server = module_site.boot("m1", 1, memory_mb=960, cpus=1)
    fill_disk(server)
    server.run(f"systemctl start {units}")
    server.run("diegod db rm db --delete-data")
    until("its data is deleted", lambda: not stored_volumes(server), 60)
    server.run(f"rm {DATA}/filler")
    task = "diegod task run true"
    until("a task runs", lambda: not server.run(task, check=False).returncode, 90)
