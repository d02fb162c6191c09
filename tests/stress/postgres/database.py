"""A database on three machines, with a writing client in a container on each of them."""

import json
import re
import shlex
import time
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from tests.cluster.waiting import until
from tests.packages.members import wait_for_output
from tests.packages.pages import steps
from tests.packages.services import app_sources
from tests.packages.services.sftp_accounts import add_sftp_account
from tests.push.database_packages import BASE_IMAGE
from tests.stress.failover.clients import Clients
from tests.stress.failover.cluster import MACHINES, DatabaseCluster
from tests.stress.failover.connections import PsqlConnection
from tests.stress.failover.databases import POSTGRES
from tests.stress.failover.history import HistoryChecker, longest_pause_s, wrongly_restored

PAGE = "docs/howto/replicated-databases.md"
NAME = "shop-db"
REPOSITORY = "--repository sftp:archive@10.0.0.9:/srv/archive --ssh-key archive-key"
#: The documented maximum pause of writes after the loss of a machine.
FAILOVER_S = 30
#: The same for a machine that is slow, stalled or unable to write.
HALF_DEAD_S = 60
_THROUGH_PSQL = replace(POSTGRES, name=NAME, port=7001, connection=PsqlConnection)
#: Like most apps, it sets no timeouts.
PSQL = "psql -XqAt -vON_ERROR_STOP=1"
_RELAY = """
import socket, subprocess, sys
server = socket.create_server(("", int(sys.argv[1])))
while True:
    with server.accept()[0] as c:
        subprocess.Popen(sys.argv[2:], stdin=c, stdout=c, stderr=c)
"""


def relay_flags(port, command):
    """Return the last arguments of `lrp run` for a server that runs a command per connection."""
    relay = f"python3 -Sc {shlex.quote(_RELAY)} {port} {command}"
    return f"--drain-timeout 1s -p {port}:{port} -- {relay}"


class ReplicatedDatabase:
    """The database under test. Its backup repository is on the operator's machine."""

    def __init__(self, cluster: DatabaseCluster, stack: ExitStack, *, builds_apps=False) -> None:
        self.cluster, self.site, self.operator = cluster, cluster.site, cluster.operator
        self.clients = Clients(self.site, _THROUGH_PSQL)
        self._stack = stack
        self._checker = HistoryChecker(max_loss_s=0)
        images = [BASE_IMAGE, "python:3.13"] if builds_apps else [BASE_IMAGE]
        self.settings = app_sources.start_registry(stack, self.site, self.site.shared, images)
        machines = [self.site.hosts[each] for each in MACHINES]
        for host in machines:
            app_sources.add_settings(host, self.settings)
            host.run("systemctl restart diegod-cell")
        self.site.allow_ssh(self.operator, self.operator, *machines)
        add_sftp_account(self.operator, self.operator, "archive", "/srv/archive", "archive-key")
        if builds_apps:
            app_sources.start_package_index(self.site, self.operator)
        else:
            app_sources.start_debian_mirror(self.site, self.operator)

    def run(self, arguments, **options):
        return self.operator.run(f"diegod {arguments}", timeout_s=900, **options)

    def create(self):
        """Create the database, and wait until it can fail over.

        On a busy host, a single `db show` can miss the report of a cell.
        """
        create, show = steps(PAGE, "## Create a database", on="operator")
        create.run(self.site)
        wait_for_output(self.operator, f"{show.command} | tr -s ' '", "failover ready")
        self.run("lrp rm index -d packages")

    def sql(self, script, name=NAME):
        return self.run(f"db shell {name} -- -qAt -vON_ERROR_STOP=1", input=script).stdout.strip()

    def client_flags(self, name=NAME):
        """Return the flags for a workload with PostgreSQL's clients and an app's permissions."""
        shown = self.run(f"lrp show {name} -o json").stdout
        image = re.search(r'"rootfs": "docker://(.*?)"', shown)[1]
        variables = f"-e PGHOST={name} -e PGUSER=diegod -e PGDATABASE=app"
        return f"--image {image} {variables} --secret db_{name}/role.diegod=PGPASSWORD"

    def start_clients(self):
        self.sql(POSTGRES.schema.partition(";")[2])
        self.run(f"lrp run client {self.client_flags()} {relay_flags(_THROUGH_PSQL.port, PSQL)}")
        spec = self.run("lrp show client -o yaml").stdout
        self.run("lrp rm client")
        self.run("apply -", input=re.sub(r"(?m)^instances: 1\n", "", spec) + "mode: GLOBAL\n")
        self._stack.enter_context(self.clients.running(MACHINES))
        self.wait_for_writes(MACHINES)

    def show(self):
        return json.loads(self.run(f"db show {NAME} -o json", check=False).stdout or "{}")

    def wait_until(self, what, holds, timeout_s=300):
        def read():
            time.sleep(1)
            return (shown := self.show()) and holds(shown) and shown

        return until(what, read, timeout_s)

    def roles(self):
        """Return the machine of each role, as soon as a failover would work."""
        shown = self.wait_until("a failover would work", lambda shown: shown["can_fail_over"])
        members = sorted(shown["members"], key=lambda each: each["role"] != "primary")
        hosts = (self.site.hosts[each["cell_id"]] for each in members)
        return dict(zip(("primary", "standby", "second standby"), hosts, strict=True))

    def in_primary(self, command):
        shown = self.wait_until("it has a primary", lambda shown: shown["primary_cell_id"])
        [index] = (each["index"] for each in shown["members"] if each["role"] == "primary")
        return self.run(f"exec {NAME}/{index} -- {command}").stdout

    def wait_for_writes(self, machines):
        """Return the time at which the last of these machines had a new write acknowledged."""
        now, start = time.time(), len(self.clients.writes)

        def first_writes():
            new = (each for each in self.clients.writes[start:][::-1] if each.sent_at > now)
            times = {x.machine: x.acknowledged_at for x in new if x.machine in machines}
            return len(times) == len(machines) and max(times.values())

        return until(f"{', '.join(machines)} can write", first_writes, 240)

    def pause_since(self, moment):
        """Return the longest pause of writes since `moment`.

        A pause that spans `moment` or the present is included in full.
        """
        writes, count = self.clients.writes, len(self.clients.writes)
        until("a write succeeds", lambda: len(writes) > count, 240)
        return longest_pause_s(writes[sum(x.acknowledged_at < moment for x in writes) - 1 :])

    @contextmanager
    def pause_reported(self, what):
        started_at = time.time()
        yield
        print(f"{what}: {time.time() - started_at:.0f} s, ", end="")
        print(f"writes paused for {self.pause_since(started_at):.1f} s")

    def ids(self, name=NAME):
        return set(map(int, self.sql("select id from writes", name).split()))

    def violations(self):
        writes = self.clients.writes.copy()
        verdict = self._checker.check(writes, self.ids(), self.clients.sent, None)
        self.in_primary("pg_amcheck --all --install-missing --heapallindexed")
        found = [f"{rule.value}: {text}" for rule, text in verdict.violations.items()]
        return found + [why for _, why in self.clients.failures if "read-only" in why]

    def restore_violations(self, moment):
        """Check that a restore has each write that was acknowledged earlier, and no later one."""
        text = time.strftime("%FT%TZ", time.gmtime(moment := int(moment)))
        self.run(f"db restore {NAME} --to {text} --as restored")
        wrong = wrongly_restored(self.clients.writes, self.ids("restored"), moment)
        self.run("db rm restored --delete-data")
        return [f"the restore to {text} is wrong about {each}" for each in wrong[:3]]
