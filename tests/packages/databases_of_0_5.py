"""A cluster of release 0.5 with a database in each state, and a client of each release."""

import shutil
import time
from dataclasses import replace

from diegod.deploy.git.runner_source import requirements
from tests.cluster.waiting import until
from tests.packages import members
from tests.packages.command_line import CommandLine
from tests.packages.services import app_sources
from tests.packages.test_git import add_deploy_key, start_forge
from tests.push.packages import add_pypi
from tests.stress.failover.clients import Clients
from tests.stress.failover.cluster import DatabaseCluster
from tests.stress.failover.connections import Connection, PsqlConnection, SqlError
from tests.stress.failover.databases import POSTGRES
from tests.stress.postgres.database import (
    NAME,
    PSQL,
    REPOSITORY,
    ReplicatedDatabase,
    relay_flags,
)

REPLICATED, SINGLE, VALKEY, BOUND = NAME, "orders", "jobs", "visits-db"
REMOVED, INCOMPLETE = "retired", "partial"
#: Release 0.6 creates these two, and its client is killed while it deletes them.
ABANDONED, HALF_DELETED = "ledger", "scratch"
APP, APP_HOST = "shop", "shop.example.com"
USER_FILE, USER_TEXT = "/etc/words.txt", "the user's words\n"
_KILLED_DELETION = """
import os, signal
from diegod.cli import main
from diegod.deploy.databases import removal
removal.{function} = lambda *_: os.kill(os.getpid(), signal.SIGKILL)
main()
"""


class ValkeyConnection(Connection):
    """The server runs valkey-cli. The writes are the members of a set."""

    def start(self):
        [self.writer] = self.query("acl whoami")

    def query(self, sql):
        self._socket.sendall(f"{sql}\n".encode())
        return [self._input.readline().decode().strip()]

    def insert(self, number):
        if (reply := self.query(f"sadd writes {number}")) != ["1"]:
            raise SqlError(reply)


class DatabaseClient(CommandLine):
    def interrupt_deletion(self, name, before):
        """Kill `db rm --delete-data` of 0.6 when it calls this function. Polling would be late."""
        program = _KILLED_DELETION.format(function=before)
        line = f"/opt/diegod/bin/python3 - db rm {name} --delete-data || exit $?"
        done = self.shell(line, input=program, check=False)
        assert done.returncode == 128 + 9, done.stdout + done.stderr

    def databases(self, domain="default"):
        return {each["name"]: each for each in self.records(f"db ls -d {domain}")}

    def warnings(self, kind):
        """Return the alarms of this kind by their subject."""
        alarms = self.record("status")["bbs"].get("known_alarms", [])
        return {each["about"]: each for each in alarms if each["kind"] == kind}

    def sql(self, name, script):
        return self.run(f"db shell {name} -- -qAt -vON_ERROR_STOP=1", input=script).stdout.strip()

    def ids(self, name):
        """Return the ids of the writes that a database has."""
        if name == VALKEY:
            return {*map(int, self.run(f"db shell {name} -- smembers writes").stdout.split())}
        return {*map(int, self.sql(name, "select id from writes").split())}


def time_text(moment):
    return time.strftime("%FT%TZ", time.gmtime(moment))


class DatabaseSite:
    """The site's layers must have 0.5. Only the client `new` gets `new_layers`."""

    def __init__(self, site, stack, new_layers):
        self.site, self._stack = site, stack
        add_pypi(*requirements([]))
        cluster = DatabaseCluster(site, databases=(), disk_mb=10_000)
        self.replicated = ReplicatedDatabase(cluster, stack, builds_apps=True)
        self.old = DatabaseClient(cluster.operator)
        self.forge = start_forge(site, cluster.operator)
        members.join(site.hosts["m1"], site.hosts["m2"], "router")
        self.old.run("config set cell.router true")
        site.layers = new_layers
        self.new = DatabaseClient(site.boot("laptop", 8))
        home = self.new.host.path("/root")
        shutil.copytree(cluster.operator.path("/root"), home, dirs_exist_ok=True)
        self.writers = {REPLICATED: self.replicated.clients}

    def create_databases(self):
        old = self.old
        old.run(f"db create {REPLICATED} --replicas 3 -m 400 {REPOSITORY}")
        old.run(f"db create {VALKEY} --engine valkey -m 100 --cell m3")
        for name, memory_mb in ((SINGLE, 256), (BOUND, 200), (REMOVED, 160)):
            old.run(f"db create {name} -m {memory_mb} --cell m2")
        old.shell("cat > words.txt", input=USER_TEXT)
        old.run(f"lrp update {SINGLE} --file words.txt:{USER_FILE}")
        old.sql(REMOVED, "create table retained as select 'the last row'")
        old.run(f"db rm {REMOVED}")

    def connect_app(self):
        old = self.old
        app_sources.write_files(old.host)
        old.shell("cd visits; git init -b main; git add .; git commit -m one")
        self.git_push("main")
        flags = f"--db {BOUND} --route {APP_HOST} -m 128 --detach"
        old.run(f"app connect {APP} git@{self.forge.address}:team/shop.git {flags}")
        add_deploy_key(old.host, self.forge)
        old.run(f"app connect {APP}")

    def git_push(self, refspec):
        self.old.shell(f"git -C visits push git@{self.forge.address}:team/shop.git {refspec}")

    def visit(self, host=APP_HOST):
        """Return the number of visits, which the app counts in its database."""
        request = f"curl -fsm 20 -H 'Host: {host}' {self.site.hosts['m2'].address}/"
        page = until(f"{host} responds", lambda: self.old.shell(request, check=False).stdout, 60)
        return int(page.split()[0])

    def start_writers(self):
        self.replicated.start_clients()
        self._start_sql_writer(SINGLE, 7002)
        server = self.old.record(f"lrp show {VALKEY}")["desired_lrp"]["definition"]
        image = server["rootfs"].removeprefix("docker://")
        flags = f"--image {image} --secret db_{VALKEY}/role.diegod=REDISCLI_AUTH"
        command = f"valkey-cli -h {VALKEY} --user diegod"
        self._start_writer(VALKEY, 7003, ValkeyConnection, flags, command)
        self.wait_for_writes()

    def abandon_deletions(self):
        """The client and the cluster must have 0.6. One server keeps running, with a writer."""
        for name in (ABANDONED, HALF_DELETED):
            self.old.run(f"db create {name} -m 144 --cell m1")
        self._start_sql_writer(ABANDONED, 7004)
        self.old.interrupt_deletion(ABANDONED, before="remove_credentials")
        self.old.interrupt_deletion(HALF_DELETED, before="delete_volume")

    def _start_sql_writer(self, name, port):
        self.old.sql(name, POSTGRES.schema.partition(";")[2])
        self._start_writer(name, port, PsqlConnection, self.replicated.client_flags(name), PSQL)

    def _start_writer(self, name, port, connection, flags, command):
        self.old.run(f"lrp run {name}-client {flags} {relay_flags(port, command)}")
        [instance] = self.old.record(f"lrp show {name}-client")["instances"]
        database = replace(POSTGRES, name=name, port=port, connection=connection)
        self.writers[name] = Clients(self.site, database)
        self._stack.enter_context(self.writers[name].running([instance["cell_id"]]))

    def wait_for_writes(self):
        now, writers = time.time(), self.writers.values()
        until("all databases accept writes", lambda: all(x.since(now) for x in writers), 120)

    def moment_between_writes(self):
        """Return a past second, before and after which each database has acknowledged writes."""
        self.wait_for_writes()
        moment = int(time.time()) + 1
        time.sleep(2)
        self.wait_for_writes()
        return moment
