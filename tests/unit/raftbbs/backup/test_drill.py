"""The offline changes that detach the store of a drill from its original cluster."""

from diegod.database_tools.layout import DRILL_REPOSITORY_KEY, REPOSITORY_KEY
from diegod.internal.v1.command_pb2 import StoredDeletedData, StoredSecret
from diegod.raftbbs.offline.drill import make_drill
from diegod.raftbbs.store.state import HISTORY_CHANGES, StateWriter
from diegod.raftbbs.store.tables import Tables
from tests.unit.raftbbs.backup.stores import a_store

OWN, DETACHED = {REPOSITORY_KEY: b"s3"}, {DRILL_REPOSITORY_KEY: b"s3"}


def secret(name):
    version = {"secret": {"domain": "d", "name": name, "keys": [*OWN]}, "values": OWN}
    return StoredSecret(versions=[version, version])


def test_no_version_of_a_secret_and_no_deleted_database_retains_its_repository(tmp_path):
    deleted = StoredDeletedData(data={"id": 1, "volume": {"name": "old"}}, secret_values=OWN)
    with a_store(tmp_path / "store") as store:
        tables = Tables.open(store)
        with store.begin_write() as transaction:
            state = StateWriter(tables, transaction, HISTORY_CHANGES)
            state.write_records([secret("db_shop"), secret("forge"), deleted], state.now.revision)
            make_drill(state, "bbs/m1")
            found = [(x.secret.keys, dict(x.values)) for x in state.secret("d", "db_shop").versions]
            assert found == [([*DETACHED], DETACHED)] * 2
            assert state.secret("d", "forge") == secret("forge")
            assert [dict(each.secret_values) for each in state.scan(StoredDeletedData)] == [
                DETACHED
            ]
