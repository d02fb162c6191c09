"""The main process of a member. It exits when etcd or Patroni does, and its cell restarts it."""

import signal
from contextlib import suppress
from pathlib import Path
from threading import Thread
from typing import TYPE_CHECKING

from diegod.database_tools import layout, pgbackrest, postgres, system, wal_queue
from diegod.database_tools.data_format import claim_volume
from diegod.database_tools.layout import PGDATA
from diegod.database_tools.members import copying, etcd, guard, patroni, peers, rules
from diegod.database_tools.members.commits import Fault
from diegod.database_tools.members.monitor import MemberMonitor, is_disk_full
from diegod.database_tools.members.primary import PrimaryDuties
from diegod.database_tools.sql import query
from diegod.database_tools.system import DatabaseToolError

if TYPE_CHECKING:
    from subprocess import Popen

_FAULTS = {Fault.DISK_HANGS: "the disk hangs", Fault.SLOW_LINK: "the network is too slow"}


class MemberSupervisor:
    def __init__(self) -> None:
        self._duties = PrimaryDuties()
        self._guard = guard.PrimaryGuard()
        self._monitor = MemberMonitor(self._duties, self._guard)
        self._store: Popen[bytes] | None = None
        self._is_stopping = False

    def run(self) -> None:
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        peers.serve_state(self._monitor.state)
        copying.remove_invalid()
        pgbackrest.configure(PGDATA)
        wal_queue.update_limit()
        postgres.PID_FILE.unlink(missing_ok=True)
        if Path(layout.CONVERTING_FILE).exists():  # the directory can be from a volume backup
            postgres.leave_members()
        if etcd.has_data() or _prepare_directory():
            self._store = system.start(*etcd.command())
        patroni.configure(self._await_store())
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "_is_stopping", True))
        server = system.start(*patroni.COMMAND)
        monitor = self._monitor
        for job in (monitor.keep_checking, monitor.keep_measuring, wal_queue.limit_shutdown):
            Thread(target=job, daemon=True).start()
        Thread(target=self._guard.keep_guarding, args=(server,), daemon=True).start()
        try:
            while not self._is_stopping:
                self._step(server)
                system.sleep(0.25)
        finally:
            self._stop(server)

    def _await_store(self) -> int:
        Path(layout.PROBLEM_FILE).write_text("it waits for a majority of the members", "utf-8")
        while True:
            if self._store and (self._store.poll() or 0) > 0 and not is_disk_full():
                etcd.discard_damaged()
            _require_running("etcd", self._store)
            for index in [peers.own_index()] if self._store else peers.other_indexes():
                if etcd.responds(index):
                    return index
            system.sleep(0.2)

    def _step(self, server: "Popen[bytes]") -> None:
        if fault := self._guard.fault:
            raise DatabaseToolError(f"{_FAULTS[fault]}, so another member takes over")
        _require_running("Patroni", server)
        _require_running("etcd", self._store)
        if copying.is_invalid() and postgres.is_ready():
            raise DatabaseToolError("a rewind has failed, so this member restarts with a new copy")
        self._duties.update()
        if self._monitor.needs_copy:
            copying.invalidate()
            raise DatabaseToolError("this member is too far behind, and restarts with a new copy")
        if self._monitor.can_fail_over and is_disk_full():
            guard.announce(Fault.DISK_FULL)
            raise DatabaseToolError("the disk is full, so another member takes over")
        # Without these votes, no standby can take over. That protects the data of a conversion.
        if self._store is None and self._monitor.have_all_caught_up:
            with suppress(DatabaseToolError):  # etcd accepts one new member every few seconds
                if rules.may_join_store(peers.other_states()):
                    self._store = system.start(*etcd.command(etcd.join()))
            system.sleep(1)

    def _stop(self, server: "Popen[bytes]") -> None:
        """Stop Patroni, which releases its lock when a synchronous standby has all WAL."""
        if was_primary := self._duties.are_active:
            with suppress(DatabaseToolError):  # it shortens the shutdown, and writes continue
                query("checkpoint", timeout_s=30)
        server.terminate()
        server.wait()
        if postgres.PID_FILE.exists():  # Patroni has crashed, or is paused
            with suppress(DatabaseToolError):
                system.run("pg_ctl", "stop", "--mode=fast", "--pgdata", PGDATA)
        with suppress(OSError):
            self._duties.stop()
        if self._store is not None and not Path(layout.CONVERTING_FILE).exists():
            system.sleep(3 if was_primary else 0)  # the next primary can be using this etcd
            current = rules.MemberState.CURRENT
            with suppress(DatabaseToolError):
                etcd.hand_over(x for x in peers.other_indexes() if peers.state_of(x) is current)
            self._store.kill()  # after SIGTERM, it would wait for the watches of other members
            self._store.wait()


def _require_running(name: str, process: "Popen[bytes] | None") -> None:
    if process and process.poll() is not None:
        raise DatabaseToolError(f"{name} exited with status {process.returncode}")


def _prepare_directory() -> bool:
    """Wait until this member can join a store or create it. Return True for the latter."""
    is_converting = Path(layout.CONVERTING_FILE).exists()
    Path(layout.PROBLEM_FILE).write_text("it waits for the other members", "utf-8")
    while not (exists := not is_converting and etcd.exists_elsewhere()):
        if is_converting or rules.may_create_store(peers.own_index(), peers.other_states()):
            break
        system.sleep(1)
    is_new = not Path(layout.MEMBER_FILE).exists()
    if not exists:
        Path(layout.PROBLEM_FILE).write_text("it is preparing the data", "utf-8")
        postgres.prepare_files()
        Path(PGDATA, "patroni.dynamic.json").unlink(missing_ok=True)  # from a base backup
        if not is_converting:  # the first promotion archives a file
            pgbackrest.call("stanza-create", "--no-online")
    elif is_new and Path(PGDATA).exists():
        system.rename(PGDATA, aside := f"{PGDATA}.{system.now():.0f}")
        system.log(f"the volume has data that is not from the other members. It is now in {aside}")
    if is_new:
        system.write_file(layout.MEMBER_FILE, "")
    return not exists


def main() -> None:
    claim_volume()
    with suppress(KeyboardInterrupt):
        MemberSupervisor().run()


if __name__ == "__main__":
    system.run_main(main)
