"""One function derives a database's server and trial restores from its record."""

import pytest

from diegod.engines.postgres import POSTGRES
from diegod.engines.valkey import VALKEY
from diegod.models.databases.records import StoredParts
from diegod.models.databases.servers import TOOLS_HEADER, runs_server, tools_version
from diegod.models.validation.admission import fill_defaults, lrp_row, problems
from diegod.raftbbs.core.databases.following import new_record
from diegod.specs.databases.parts import database_parts
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Volume
from diegod.v1.secret_pb2 import Secret

IMAGE = {"rootfs": "docker://image", "version": "17.6", "packages": "abc"}


def record(**fields):
    usual = {"memory_mb": 400, "size_mb": 5000, "replicas": 1, "image": IMAGE}
    return Database(name="shop", domain="team", created_at={"seconds": 90}, **usual | fields)


@pytest.mark.parametrize(
    ("engine", "fields", "instances", "has_trial"),
    [
        (POSTGRES, {}, 1, True),
        (POSTGRES, {"is_preview": True}, 1, False),
        (POSTGRES, {"replicas": 3}, 3, True),
        (VALKEY, {}, 1, False),
    ],
)
def test_the_parts_are_valid_and_give_the_same_record_again(engine, fields, instances, has_trial):
    wanted = record(**fields)
    server, trial = parts = database_parts(wanted, engine)
    assert (server.instances, server.memory_mb, trial is not None) == (instances, 400, has_trial)
    assert not [problem for each in (server, trial) if each for problem in problems(each)]
    assert runs_server(server, "team", "shop")

    fill_defaults(stored := type(server).FromString(server.SerializeToString()))
    row = lrp_row(stored)
    row.definition.CopyFrom(stored)
    secret = Secret(name="db_shop", domain="team", keys=[engine.data_format])
    read = new_record(StoredParts(secret, Volume(size_mb=5000, created_at={"seconds": 90}), row))
    assert database_parts(read, engine, server) == parts


def test_an_empty_size_is_the_default():
    server, _ = database_parts(record(memory_mb=0, size_mb=0), VALKEY)
    assert server.memory_mb == 192


def test_the_trial_first_runs_an_hour_after_the_creation_and_fits_a_quota():
    trial = database_parts(record(), POSTGRES).trial
    assert (trial.name, trial.cron, trial.task.memory_mb) == ("trial_db_shop_team", "1 1 * * 4", 16)
    assert database_parts(record(), POSTGRES, has_quota=True).trial.task.memory_mb == 192


@pytest.mark.parametrize("fields", [{}, {"replicas": 3}])
def test_changes_by_lrp_update_remain(fields):
    present = database_parts(record(), POSTGRES).server
    present.environment_variables["NOTE"], present.cpu_weight = "mine", 7
    present.volume_mounted_files.add(path="/etc/words", content="mine")
    server = database_parts(record(memory_mb=800, **fields), POSTGRES, present).server
    assert (server.memory_mb, server.cpu_weight) == (800, 7)
    assert server.environment_variables["NOTE"] == server.volume_mounted_files[1].content == "mine"
    assert present.memory_mb == 400


@pytest.mark.parametrize(("instances", "expected"), [(0, 0), (2, 1)])
def test_a_server_that_was_scaled_in_0_5_gets_one_instance_at_most(instances, expected):
    present = database_parts(record(), POSTGRES).server
    present.instances = instances
    assert database_parts(record(), POSTGRES, present).server.instances == expected


def test_the_server_and_its_trial_retain_later_tools():
    present = database_parts(record(), POSTGRES).server
    present.volume_mounted_files[0].content = f"{TOOLS_HEADER}1000\n"
    server, trial = database_parts(record(), POSTGRES, present)
    assert (tools_version(server), tools_version(trial.task)) == (1000, 1000)
