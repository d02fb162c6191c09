"""A program uses each of the SDK's methods for databases."""

import io
from datetime import UTC, datetime

import pytest

import diegod.sdk
from tests.databases.desktop import query

pytestmark = [pytest.mark.root, pytest.mark.cluster]


@pytest.fixture
def sdk(db, monkeypatch):
    for name, value in db.cluster.dev.terminal.environ.items():
        monkeypatch.setenv(name, value)
    with diegod.sdk.connect() as connected:
        yield connected


def test_the_sdk_manages_a_database_from_creation_to_removal(db, sdk, tmp_path):
    def sql(name, statement):
        return sdk.db_shell(name, "-qAtc", statement, check=True).stdout

    assert sdk.db_create("shop", memory="256m").memory_mb == 256
    assert sdk.db_import("shop", io.BytesIO(b"create table t (n int);\n")).tables == 1
    sdk.db_shell("shop", "-c", "copy t from stdin", stdin="1\n" * 1_000_000, check=True)
    with pytest.raises(diegod.sdk.CommandFailedError, match="does not exist"):
        sql("shop", "table missing")
    sdk.db_export("shop", tmp_path / "shop.dump")
    assert (tmp_path / "shop.dump").read_bytes().startswith(b"PGDMP")
    sdk.push(db.cluster.write("sdk-site", {"index.html": "hello"}), databases=["shop"])

    before = datetime.now(UTC)
    sql("shop", "drop table t")
    with pytest.raises(ValueError, match="time zone"):
        sdk.db_restore("shop", "shop-2", to=before.replace(tzinfo=None))
    sdk.db_restore("shop", "shop-2", to=before, replacement=True)
    assert sql("shop-2", "select sum(n) from t") == "1000000\n"
    sdk.db_bind("shop", "sdk-site", replace=True, read_only=True)
    assert sdk.db_move_bindings("shop", "shop-2") == ["sdk-site"]
    sdk.db_rotate("shop-2", "sdk-site")
    with sdk.db_connect("shop-2", read_only=True) as forward:
        assert query(forward.url, "select sum(n) from t") == "1000000"
    assert (
        sql("shop-2", "select rolname from pg_roles where rolname like 'read%'")
        == "read_sdk-site\n"
    )
    assert {each.name: each.apps for each in sdk.db_list()} == {"shop": (), "shop-2": ("sdk-site",)}

    changes = {"settings": {"max_connections": 120}, "extensions": ["earthdistance"]}
    known = {"expected_revision": sdk.db_show("shop-2").revision}
    updated = sdk.db_update("shop-2", memory=300, **changes, **known)
    assert (updated.memory_mb, updated.last_operation.kind) == (300, "update")
    for method in (sdk.db_create, sdk.db_update, sdk.db_rotate, sdk.db_recover):
        with pytest.raises(diegod.sdk.DeployError, match="is at revision"):
            method("shop-2", **known)
    assert sql("shop-2", "select current_setting('max_connections'), earth()") == "120|6378168\n"
    with pytest.raises(diegod.sdk.DeployError, match="sdk-site"):
        sdk.db_remove("shop-2")
    sdk.db_unbind("shop-2", "sdk-site")
    with pytest.raises(diegod.sdk.DeployError, match="is at revision"):
        sdk.db_remove("shop-2", **known)
    sdk.db_remove("shop-2")
    assert sdk.db_show("shop-2").state is diegod.sdk.DatabaseState.REMOVED
