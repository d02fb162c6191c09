"""The faults that leave a machine half dead, and the loads that must not be mistaken for them."""

import time

from tests.cluster.waiting import until
from tests.packages.machines import half_dead
from tests.stress.failover.cluster import MACHINES
from tests.stress.postgres.database import HALF_DEAD_S
from tests.stress.postgres.member_faults import MemberFaults

#: Longer than the primary needs to decide about a withdrawal.
_DECIDED_S = 35


class HalfDeadFaults(MemberFaults):
    limit_s = HALF_DEAD_S

    def _expect_failover(self, host, since, *causes):
        self._expect_writes_without(host, since)
        self.db.wait_until(
            f"the failover from {host.name} is recorded with its cause",
            lambda shown: any(
                each["from_cell_id"] == host.name and each["cause"] in causes
                for each in shown["failovers"][-1:]
                if each not in self.failovers
            ),
            60,
        )

    def _expect_no_failover(self):
        shown = self.db.wait_until("it has a primary", lambda shown: shown["primary_cell_id"])
        if shown["failovers"] != self.failovers:
            self.violations.append(f"it failed over: {shown['failovers'][-1]}")

    def _expect_alarm(self, kind, text=""):
        def has_alarm(shown):
            return any(x["kind"] == kind and text in x["what"] for x in shown["alarms"])

        def fails_check():
            done = self.db.run("status --check -o json", check=False)
            return done.returncode and kind in done.stdout

        self.db.wait_until(f"it has the alarm {kind}", has_alarm, 120)
        until("the cell has sent it to the leader", fails_check, 20)

    def slow_standby(self):
        host = self.roles["standby"]
        self.repairs.enter_context(half_dead.slow_link(self.db.site, host))
        self._expect_alarm("database_slow_standby", f" on {host.name}")
        self._expect_writes_without(host, time.time())
        self._expect_no_failover()

    def somewhat_slow_standby(self):
        """It catches up between two WAL switches, and must not delay the commits at each."""
        host = self.roles["standby"]
        self.repairs.enter_context(half_dead.slow_link(self.db.site, host, "10mbit"))
        self._expect_alarm("database_slow_standby", f" on {host.name}")
        since = time.time()
        time.sleep(_DECIDED_S)
        if (pause_s := self.db.pause_since(since)) > 5:
            self.violations.append(f"the excluded standby delayed writes for {pause_s:.1f} s")

    def slow_primary(self):
        """Commits continue until the next WAL switch, so `run_fault` checks the pause."""
        host = self.roles["primary"]
        self.repairs.enter_context(half_dead.slow_uplink(host))
        self.db.wait_until("it fails over", lambda shown: shown["failovers"] != self.failovers)
        self._expect_failover(host, time.time(), "slow_link", "cell_missing", "unknown")

    def slow_link_to_primary(self):
        """Only the acknowledgements are slow, so it may or may not fail over."""
        host = self.roles["primary"]
        self.repairs.enter_context(half_dead.slow_link(self.db.site, host))
        time.sleep(_DECIDED_S)
        self._expect_writes_without(host, time.time())

    def hanging_disk(self, role="primary"):
        self._maybe_elect(host := self.roles[role])
        self.repairs.enter_context(half_dead.hanging_disk(host))
        if role == "primary":
            self._expect_failover(host, time.time(), "disk_hangs")
        else:
            self._expect_loss_of_standby(host)

    def stall(self, role="primary"):
        self._maybe_elect(host := self.roles[role])
        self.repairs.enter_context(half_dead.stalled(host))
        if role == "primary":
            self._expect_failover(host, time.time(), "cell_missing")
        else:
            self._expect_loss_of_standby(host)

    def _expect_loss_of_standby(self, host):
        self._expect_writes_without(host, time.time())
        self.db.wait_until("it is reported", lambda shown: not shown["can_fail_over"])
        self._expect_no_failover()

    def all_slow(self):
        """No promise covers this pause, but it raises an alarm, and a failover would not help."""
        self.limit_s = None
        for name in MACHINES:
            self.repairs.enter_context(half_dead.slow_uplink(self.db.site.hosts[name], "5mbit"))
        self._expect_alarm("database_commits")
        time.sleep(_DECIDED_S - 15)
        self.repairs.close()
        self._expect_no_failover()

    def import_and_lock(self):
        """One transaction writes 200 MB of WAL, and then blocks all writers."""
        self.limit_s = None
        self.db.sql(f"""
            begin;
            create table large as select repeat(md5(n::text), 30) from generate_series(1, 200000) n;
            lock writes; select pg_sleep({_DECIDED_S}); drop table large;
            commit;
        """)
        self._expect_no_failover()
