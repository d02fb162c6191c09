"""Admits apps and runs the repository's jobs for as long as PostgreSQL is the primary.

As a program, it runs those jobs.
"""

import os
import signal
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.database_tools import archiving, postgres, postgres_roles, system
from diegod.database_tools.configuration import listed_extensions, stored_passwords
from diegod.database_tools.extensions import create_extensions
from diegod.database_tools.guest_locks import held_guests
from diegod.database_tools.layout import OWNER_ROLE, PGDATA, PRIMARY_FILE, READERS_ROLE
from diegod.database_tools.members import patroni
from diegod.database_tools.members.markers import set_marker
from diegod.database_tools.sql import query

if TYPE_CHECKING:
    from subprocess import Popen

_DISCONNECT_APPS = f"""
    select pg_reload_conf();
    select pg_terminate_backend(pid) from pg_stat_activity where client_addr is not null
        and pg_is_in_recovery() and (pg_has_role(usesysid, '{OWNER_ROLE}', 'member')
            or pg_has_role(usesysid, '{READERS_ROLE}', 'member'));
"""


class PrimaryDuties:
    def __init__(self) -> None:
        #: False once another member could have changed the roles since this one read the secret.
        self.has_current_secret = True
        self._jobs: Popen[bytes] | None = None

    @property
    def are_active(self) -> bool:
        return self._jobs is not None

    def update(self) -> None:
        is_primary = postgres.is_ready() and not Path(PGDATA, "standby.signal").exists()
        if not is_primary:
            self.stop()
        elif self._jobs is None:
            try:
                self._start()
            except system.DatabaseToolError as error:
                patroni.write_access(admits_apps=False)
                system.log(f"cannot admit apps yet: {error}")
        elif self._jobs.poll() is not None:
            self._start_jobs()

    def _start(self) -> None:
        if not postgres.accepts_writes():
            return
        without_standby = "set synchronous_commit = local;"
        if self.has_current_secret:
            query(without_standby + patroni.role_script())
            postgres_roles.apply_roles(stored_passwords(), without_standby)
            self.has_current_secret = False
        postgres_roles.remove_guests(held_guests(), without_standby)
        try:
            create_extensions(listed_extensions(), without_standby)
        except system.DatabaseToolError as error:  # it must not prevent a failover
            system.log(f"cannot create the extensions: {error}")
        patroni.write_access(admits_apps=True)
        query("select pg_reload_conf()")
        set_marker(PRIMARY_FILE, exists=True)
        Path(archiving.STATE_FILE).unlink(missing_ok=True)
        self._start_jobs()
        system.log("this member is the primary")

    def _start_jobs(self) -> None:
        self._stop_jobs()
        self._jobs = system.start("setsid", "python3", "-SP", "-m", __name__)

    def _stop_jobs(self) -> None:
        if self._jobs is not None:
            self._jobs.kill()
            with suppress(ProcessLookupError):
                os.killpg(self._jobs.pid, signal.SIGKILL)
            self._jobs.wait()

    def stop(self) -> None:
        """Stop the primary's jobs, and disconnect the apps.

        A pool would otherwise retain a read-only connection to the former primary.
        """
        if self._jobs is None:
            return
        set_marker(PRIMARY_FILE, exists=False)
        self._stop_jobs()
        self._jobs = None
        system.log("this member is no longer the primary")
        patroni.write_access(admits_apps=False)
        with suppress(OSError, ValueError, IndexError):  # it has not restarted yet
            os.kill(int(postgres.PID_FILE.read_text("utf-8").split()[0]), signal.SIGHUP)
        if postgres.is_ready():
            with suppress(system.DatabaseToolError):
                query(_DISCONNECT_APPS, timeout_s=5)


def main() -> None:
    system.sleep(3)  # a standby must reconnect first, and would otherwise wait for a WAL switch
    archiving.RepositoryJobs().start()
    signal.pause()


if __name__ == "__main__":
    system.run_main(main)
