"""The conformance suite for database engines. It uses the cluster of the current context.

class TestAcme(DatabaseEngineSuite):
    @pytest.fixture(scope="class")
    @classmethod
    def engine_name(cls):
        return "acme"

It creates and deletes databases whose names start with `conformance-`, and runs `backup now`.
"""

import json
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.contracts.database import DatabaseEngine
from diegod.engines.registry import engine_named
from diegod.sdk import SyncCluster, connect
from diegod.testing.capability_skips import declared
from diegod.testing.database_probe import DatabaseProbe, bound_probe, command


@dataclass(frozen=True)
class _Database:
    cluster: SyncCluster
    engine: DatabaseEngine
    name: str

    def probe(self, name: str, *, reads: bool = False) -> AbstractContextManager[DatabaseProbe]:
        return bound_probe(self.cluster, self.engine, self.name, name, reads=reads)

    def require_backups(self) -> None:
        if not self.cluster.db_show(self.name).has_offsite_repository:
            pytest.skip("the cluster has no off-site repository. Run diegod backup setup")

    def restore(self) -> None:
        command("lrp", "stop", self.name)
        command("volume", "restore", self.cluster.db_show(self.name).volume)
        command("lrp", "start", self.name)

    def delete(self) -> None:
        if any(each.name == self.name for each in self.cluster.db_list()):
            for each in self.cluster.db_show(self.name).workloads:
                self.cluster.db_unbind(self.name, f"task:{each}")
            self.cluster.db_remove(self.name, delete_data=True)


@pytest.mark.timeout(900)
class DatabaseEngineSuite:
    """The tests for an engine, with its least memory. A subclass has the fixture `engine_name`."""

    @pytest.fixture(scope="class")
    @classmethod
    def database(cls, engine_name: str) -> Iterator[_Database]:
        engine = engine_named(engine_name)
        assert engine, f"the engine {engine_name} does not load. See diegod plugin ls"
        with connect() as cluster, ExitStack() as cleanup:
            used = {each.name for each in cluster.db_list()}
            names = (f"conformance-{number}" for number in range(len(used) + 1))
            name = next(each for each in names if not any(x.startswith(each) for x in used))
            database = _Database(cluster, engine, name)
            cleanup.callback(database.delete)
            cluster.db_create(name, engine=engine.name, memory=engine.memory_mb_min)
            yield database

    @pytest.fixture(scope="class")
    @classmethod
    def app(cls, database: _Database) -> Iterator[DatabaseProbe]:
        with database.probe("app") as probe:
            probe.run(database.engine.samples.create)
            yield probe

    def test_acknowledged_transactions_survive_a_killed_process(
        self, database: _Database, app: DatabaseProbe
    ) -> None:
        with app.writing(1_000_000):
            app.acknowledged(at_least=20)
            # The command's own process is killed with the container.
            with suppress(AssertionError):
                command("exec", database.name, "--", "sh", "-c", "kill -KILL -1")
            app.acknowledged(at_least=len(app.acknowledged()) + 5)
        instances = json.loads(command("lrp", "show", database.name, "-o", "json"))["instances"]
        assert any(each["crash_count"] for each in instances), "the server was not killed"
        assert app.acknowledged() <= app.numbers()

    def test_a_backup_under_writes_restores(self, database: _Database, app: DatabaseProbe) -> None:
        database.require_backups()
        with app.writing(2_000_000):
            before = app.acknowledged(at_least=20)
            command("backup", "now")
        app.write(2)
        database.restore()
        assert before <= app.numbers() - {2}
        assert 2 not in app.numbers(), "the backup was not restored"
        app.write(2)

    def test_an_export_under_writes_imports(
        self, database: _Database, app: DatabaseProbe, tmp_path: Path
    ) -> None:
        declared(bool(database.engine.export_command), "db export")
        with app.writing(3_000_000):
            before = app.acknowledged(at_least=20)
            database.cluster.db_export(database.name, tmp_path / "dump")
        assert (tmp_path / "dump").stat().st_size
        declared(database.engine.can_import, "db import")
        copy = _Database(database.cluster, database.engine, f"{database.name}-copy")
        with ExitStack() as cleanup:
            cleanup.callback(copy.delete)
            database.cluster.db_import(database.name, tmp_path / "dump", new_name=copy.name)
            other = cleanup.enter_context(copy.probe("app"))
            assert before <= other.numbers()
            other.write(3)

    def test_a_binding_is_no_administrator(self, database: _Database, app: DatabaseProbe) -> None:
        statements = database.engine.samples.privileged
        assert statements
        app.write(4)
        assert [each for each in statements if app.attempt(each).exit_status == 0] == []
        app.run(database.engine.samples.read)

    def test_a_read_only_binding_cannot_write(
        self, database: _Database, app: DatabaseProbe
    ) -> None:
        declared(database.engine.has_read_only_roles, "read-only roles")
        app.write(5)
        with database.probe("reader", reads=True) as reader:
            assert reader.attempt(database.engine.samples.write.replace("NUMBER", "6")).exit_status
            assert reader.numbers() & {5, 6} == {5}

    def test_a_replaced_password_stays_invalid(
        self, database: _Database, app: DatabaseProbe
    ) -> None:
        """It is also rejected after a restore of files that have it, as is an unbound role."""
        cluster, name, read = database.cluster, database.name, database.engine.samples.read
        has_backups = cluster.db_show(name).has_offsite_repository
        with database.probe("rotated") as old, database.probe("unbound") as unbound:
            old.run(read)
            unbound.run(read)
            if has_backups:
                command("backup", "now")
            cluster.db_rotate(name, f"task:{name}-rotated")
            cluster.db_unbind(name, f"task:{name}-unbound")
            with database.probe("rotated") as new:
                for is_restarted in (False, True):
                    if is_restarted and has_backups:
                        database.restore()
                    elif is_restarted:
                        command("lrp", "restart", name)
                    assert new.numbers() == app.numbers()
                    assert old.attempt(read).exit_status, "the replaced password works"
                    assert unbound.attempt(read).exit_status, "the unbound role works"

    def test_a_removed_role_loses_its_sessions(
        self, database: _Database, app: DatabaseProbe
    ) -> None:
        with database.probe("leaving") as leaving, leaving.session(before=7, after=8):
            if not app.sees(7, timeout_s=30):
                pytest.skip("the client holds no session. Set SampleStatements.session_client")
            database.cluster.db_unbind(database.name, f"task:{database.name}-leaving")
        assert 8 not in app.numbers(), "remove_role has left the role's session open"
