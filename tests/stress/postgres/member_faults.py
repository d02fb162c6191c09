"""The clean failures. Each fault registers its repair, and returns when writes have resumed."""

import time
from contextlib import ExitStack

from tests.packages import members
from tests.packages.machines.disks import DATA
from tests.stress.failover.cluster import MACHINES
from tests.stress.failover.databases import POSTGRES
from tests.stress.postgres.database import FAILOVER_S, NAME


class MemberFaults:
    """The faults of database members. Each instance injects one fault."""

    #: The longest permitted pause of writes. None: there is no promise.
    limit_s = FAILOVER_S

    def __init__(self, database, random):
        self.db, self.random = database, random
        self.roles = database.roles()
        self.failovers = database.wait_until("it responds", bool)["failovers"]
        self.repairs = ExitStack()
        self.violations = []

    def _expect_writes_without(self, host, since):
        """Check that the client on each remaining machine can write again in time."""
        pause_s = self.db.wait_for_writes([x for x in MACHINES if x != host.name]) - since
        if pause_s > self.limit_s:
            self.violations.append(f"writes resumed after {pause_s:.1f} s")

    def _cut(self, host):
        self.repairs.callback(self.db.cluster.boot, host)
        host.cut_power()

    def _maybe_elect(self, host):
        if self.random.random() < 0.5 and members.leader(self.db.operator) != host.name:
            self.db.run(f"bbs transfer {host.name} --request-timeout 30s")

    def power_cut(self, role="primary"):
        self._maybe_elect(host := self.roles[role])
        since = time.time()
        self._cut(host)
        self._expect_writes_without(host, since)

    def uneven_power_cut(self):
        """One standby misses the last WAL. If it were promoted, the other would need a rewind."""
        ahead, behind = self.random.sample([self.roles["standby"], self.roles["second standby"]], 2)
        primary, since = self.roles["primary"], time.time()
        primary.run(f"ip route add blackhole {behind.address}; sleep 0.3")
        self._cut(primary)
        self._expect_writes_without(primary, since)
        if self.db.wait_until("it has a primary", lambda x: x["cell_id"])["cell_id"] != ahead.name:
            self.violations.append(f"{behind.name} was promoted, although it had less WAL")

    def short_power_cut(self):
        """The primary returns at about the time when its lock expires."""
        self._cut(self.roles["primary"])
        time.sleep(self.random.uniform(0, 10))

    def partition(self, role="primary"):
        self._maybe_elect(host := self.roles[role])
        self.repairs.callback(self.db.site.reconnect, host.name)
        self.db.site.disconnect(host.name)
        self._expect_writes_without(host, time.time())
        self.db.wait_until("it is reported", lambda shown: not shown["can_fail_over"])

    def short_partition(self):
        self.repairs.callback(self.db.site.reconnect, name := self.roles["primary"].name)
        self.db.site.disconnect(name)
        time.sleep(self.random.uniform(8, 22))

    def full_disk(self, role="primary"):
        """The disk is filled repeatedly, because the cell frees space."""
        host = self.roles[role]
        self.repairs.callback(host.run, f"rm -f {DATA}/filler.*")

        def has_lost_role(shown):
            host.run(
                "for size in 256M 16M 1M 4K; do "
                f"while fallocate -l $size {DATA}/filler.$SRANDOM; do :; done; done"
            )
            if role != "primary":  # it must need a new file
                self.db.sql(POSTGRES.bulk_write)
            return any(
                x["role"] == "disconnected" and x["cell_id"] == host.name for x in shown["members"]
            )

        self.db.wait_until("its member has failed", has_lost_role)
        self._expect_writes_without(host, time.time())

    def dead_archive(self):
        """The primary is then lost with unarchived WAL. A restore into the outage must work."""
        self.db.wait_until("it has a backup", lambda shown: shown["restorable"])
        with ExitStack() as outage:
            outage.callback(self.db.operator.run, "nft delete table inet outage")
            chain = "chain input { type filter hook input priority 0; tcp dport 22 drop; }"
            self.db.operator.run("nft -f -", input=f"table inet outage {{\n{chain}\n}}")
            self.db.in_primary("psql -c 'select pg_switch_wal()'")
            self.db.wait_until("it is reported", lambda x: "database_archive" in str(x["alarms"]))
            moment = time.time()
            self.power_cut()
        self.db.wait_until("it archives again", lambda shown: shown["restorable"])
        self.violations += self.db.restore_violations(moment)

    def all_off(self):
        self.limit_s = None
        for name in MACHINES:
            self.db.site.disconnect(name)
        for host in self.random.sample([*self.roles.values()], len(MACHINES)):
            self._cut(host)

    def drain(self, role="primary"):
        self.repairs.callback(self.db.run, f"cell uncordon {self.roles[role].name}")
        self.db.run(f"cell drain {self.roles[role].name}")

    def update(self):
        self.db.run(f"db update {NAME} -m {self.db.show()['memory_mb'] + 1}")
