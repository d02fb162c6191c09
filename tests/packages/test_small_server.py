"""The cheapest server runs a site, an app and its database, with one core, 1 GB and a 10 GB disk.

The tests share the server, and run in order.
"""

import json
import re
import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.packages.request_load import no_request_lost
from tests.packages.test_tutorial import start_registry
from tests.push import packages
from tests.repo import tree

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

PAGE = (tree.ROOT / "docs/tutorial/database.md").read_text()
DATA = "/var/lib/diegod"
PROCFILE = 'web: gunicorn app:app\nrelease: python -c "import app; print(app.count())"\n'


def start_server(site, stack, directory):
    hub = start_registry(stack, site, directory)
    host = site.boot("m1", 1, memory_mb=960, cpus=1, data_mb=7500)
    host.run(
        "mkdir -p /etc/diegod/conf.d; cat >/etc/diegod/conf.d/test.toml",
        input=f'[cell.images]\ninsecure = ["{hub}"]\nmirrors = {{ "docker.io" = ["{hub}"] }}\n'
        '[router]\ndomain = "example.com"\n',
    )
    host.run(f"diegod init prod --host {host.address} --role bbs --role cell --role router")
    host.run("diegod user add ann --role operator; diegod config set dashboard.host ui.example.com")
    start_package_index(site, host)
    host.run("echo example | diegod secret set db password=-")
    host.run("diegod volume create db-data --size 1g")
    host.run(re.search(r"diegod lrp run db .*\\\n.*", PAGE)[0], timeout_s=600)
    for path, content in re.findall(r"(?ms)^\*\*(\S+)\*\*\n\n```\w+\n(.*?)^```", PAGE):
        host.run(f"mkdir -p visits; cat > {path}", input=content.replace('"/count"', '"/"'))
    host.run("cat > visits/Procfile; mkdir hello; echo one > hello/index.html", input=PROCFILE)
    return host


def start_package_index(site, host):
    """It replaces PyPI, so it reserves as little of the server as it can."""
    packages.add_pypi("flask", "gunicorn", "psycopg[binary]")
    shutil.copytree(packages.PACKAGES / "pypi", site.shared / "index/pypi")
    shutil.copy(Path(packages.__file__).with_name("index_server.py"), site.shared / "index")
    host.run(
        "diegod config set grants --domain packages --cell m1 path=/mnt/shared/index:ro;"
        "diegod lrp run index -d packages --image python:3.13 --port 8080 --check tcp:8080 "
        "-m 4 --memory-limit 128 --oom-score-adj -900 "
        "-v /mnt/shared/index:/index:ro -w /index -- python index_server.py",
        timeout_s=600,
    )


@pytest.fixture(scope="module")
def server(module_site, tmp_path_factory):
    with ExitStack() as stack:
        yield start_server(module_site, stack, tmp_path_factory.mktemp("images"))


def page(server, app):
    return server.run(f"curl -fsS -H 'Host: {app}.example.com' {server.address}").stdout


def serving(site, server, app):
    return no_request_lost(site, server.address, name=f"{app}.example.com", pause_s=0.25)


def names(server, kind):
    return server.run(f"diegod {kind} ls -o name").stdout.split()


def test_a_site_and_an_app_update_without_downtime_while_the_database_runs(module_site, server):
    cell = json.loads(server.run("diegod cell ls -o json").stdout)["cell"]
    assert cell["capacity"]["memory_mb"] == 640
    server.run("diegod push hello")
    server.run("diegod push visits --secret db/password=PGPASSWORD", timeout_s=600)
    with serving(module_site, server, "hello"), serving(module_site, server, "visits"):
        server.run("echo two > hello/index.html; diegod push hello")
        server.run("sed -i 's/} visits/} calls/' visits/app.py; diegod push visits", timeout_s=600)
    assert page(server, "hello") == "two\n"
    assert page(server, "visits").endswith(" calls\n")
    server.run("diegod app run visits --rm -- python -c 'b\"x\" * 100_000_000'")


@pytest.mark.parametrize("flags", ["", "--build-memory 640"])
def test_a_build_that_runs_out_of_memory_harms_only_itself(module_site, server, flags):
    """With the flag, the cell's limit is reached before that of the build."""
    server.run(
        "mkdir -p greedy; cd greedy; echo . > requirements.txt; echo 'web: true' > Procfile;"
        "echo 'data = [b\"x\" * 2**20 for _ in range(2000)]' > backend.py; cat > pyproject.toml",
        input='[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
    )
    pids = "pgrep -f 'role[=]|dashboard[.]hosted|gunicor[n]|ngin[x]:|checkpointe[r]'"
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
        ("push visits -m 256", 6, "the release command cannot be placed"),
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
