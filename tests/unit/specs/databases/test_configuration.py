"""Which settings and extensions an operator can give a database."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.cli.db.configuration_flags import DatabaseConfigurationFlags
from diegod.database_tools.configuration import listed_settings, switch_interval_s
from diegod.database_tools.configuration_variables import (
    SETTINGS_VARIABLE,
    parse_settings,
    settings_text,
)
from diegod.engines.postgres import POSTGRES
from diegod.engines.registry import engine_of
from diegod.engines.valkey import VALKEY
from diegod.models.deploy_errors import DeployError
from diegod.specs.databases.configuration import (
    configuration_problems,
    merged_configuration,
    require_member_settings,
)
from diegod.v1.database_pb2 import Database

RECORD = Database(settings={"work_mem": "8MB"}, extensions=["cube"])


def problems(engine, *assignments, extensions=()):
    settings = DatabaseConfigurationFlags([*assignments]).settings
    return [*configuration_problems(engine, RECORD, settings, extensions)]


@pytest.mark.parametrize(
    "text",
    [
        *("fsync=off", "FSync=off", "full-page-writes=off", "synchronous_commit=local"),
        *("archive_mode=off", "archive_command=true", "wal_level=minimal", "include=/etc/other"),
        *("hba_file=/data/hba", "ssl=off", "listen_addresses=localhost", "role=postgres"),
        *("synchronous_standby_names=x", "reserved_connections=0", "work_mem=1\nfsync=off"),
        *("work mem=1", "=1", "timezone=", "work_mem=" + "9" * 9000),
    ],
    ids=lambda text: text[:30],
)
def test_postgres_rejects_a_harmful_or_malformed_setting(text):
    (problem,) = problems(POSTGRES, text)
    assert problem.startswith("--set")
    assert problem.isprintable()


@pytest.mark.parametrize(
    "text",
    ["appendonly=no", "appendfsync=everysec", "user=default on", "dir=/tmp", "loadmodule=x.so"],
)
def test_valkey_rejects_a_harmful_setting(text):
    assert "maxmemory-*" in problems(VALKEY, text)[0]


def test_usual_settings_are_accepted_and_merged():
    flags = DatabaseConfigurationFlags(
        ["TimeZone = 'Europe/Berlin'", "work_mem=", "wal_level=logical"], ["PostGIS, cube"]
    )
    assert not [*configuration_problems(POSTGRES, RECORD, flags.settings, flags.extensions)]
    merged = merged_configuration(RECORD, flags.settings, flags.extensions)
    assert merged.settings == {"timezone": "Europe/Berlin", "wal_level": "logical"}
    assert merged.extensions == ["cube", "postgis"]
    assert not problems(VALKEY, "maxmemory-policy=allkeys-lru")


def test_only_known_extensions_are_accepted():
    assert "Did you mean postgis?" in problems(POSTGRES, extensions=["postgiss"])[0]
    assert "It has: none" in problems(VALKEY, extensions=["postgis"])[0]


def test_only_a_database_with_postgis_has_its_packages():
    def packages(*extensions):
        return engine_of(Database(data_format=POSTGRES.data_format, extensions=extensions)).packages

    assert packages("earthdistance") == POSTGRES.packages
    assert packages("postgis") == packages("postgis", "postgis_topology") != POSTGRES.packages


@given(st.dictionaries(st.text(max_size=4) | st.just("work_mem"), st.text(min_size=1), max_size=3))
def test_the_server_gets_exactly_the_accepted_settings(settings):
    if not [*configuration_problems(POSTGRES, Database(), settings, ())]:
        merged = merged_configuration(Database(), settings, ()).settings
        assert parse_settings(settings_text(merged)) == merged


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        *(("30", 30), ("90s", 90), ("5min", 300), ("'5 min'", 300), ("1h", 3600)),
        *((each, None) for each in ("0", "29s", "2h", "5m", "-60", "1.5min", "٣٠", "9" * 5000)),
    ],
    ids=lambda each: str(each)[:9],
)
def test_the_archive_interval_is_for_the_tools_and_not_for_the_server(value, seconds, monkeypatch):
    assignments = [f"archive_timeout={value}", "work_mem=1MB"]
    assert ("from 30s to 1h" in str(problems(POSTGRES, *assignments))) == (seconds is None)
    settings = DatabaseConfigurationFlags(assignments).settings
    monkeypatch.setenv(SETTINGS_VARIABLE, settings_text(settings))
    assert (switch_interval_s(), listed_settings()) == (seconds or 30, {"work_mem": "1MB"})


@pytest.mark.parametrize(
    ("name", "accepted", "replaced"),
    [
        ("max_connections", "25", "24"),
        ("MAX_CONNECTIONS", "100", "030"),
        ("max_locks_per_transaction", "32", "31"),
        ("max_worker_processes", "2", "1"),
        ("track_commit_timestamp", "ON", "t"),
    ],
)
def test_replicas_reject_a_value_that_patroni_would_replace(name, accepted, replaced):
    assert not problems(POSTGRES, f"{name}={replaced}")
    require_member_settings(POSTGRES, {name: accepted})
    require_member_settings(POSTGRES, {name: ""})
    with pytest.raises(DeployError) as raised:
        require_member_settings(POSTGRES, {name: replaced})
    assert name in raised.value.details[0]
