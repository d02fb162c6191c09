"""A crash soon after an update does not undo a change of an LRP's bindings."""

import pytest

from diegod.engines.postgres import POSTGRES
from diegod.models.errors import Reason
from tests.unit.raftbbs.bbs import an_lrp
from tests.unit.raftbbs.core.databases.stored_shop import desire
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

ONE, TWO = "db_one_binding_write_web", "db_two_binding_write_web"


@pytest.mark.parametrize(
    ("cluster_format", "secrets", "is_rolled_back"),
    [
        (8, (ONE, TWO), False),
        (7, (ONE, TWO), True),
        (8, (ONE, ONE), True),
        (8, ("key", TWO), False),
    ],
)
def test_a_finished_switch_is_not_rolled_back(tmp_path, cluster_format, secrets, is_rolled_back):
    def as_brain(command):
        revision = board.state().desired_lrp("web").provenance.revision
        return board.say("brain/b1", **{command: {"process_guid": "web", "row_revision": revision}})

    board = ReplicaBoard.open(tmp_path, cluster_format=cluster_format)
    board.with_brain()
    secret = {"domain": "default", "name": "db_two", "values": {POSTGRES.data_format: b"1"}}
    assert not board.say("user/ann", save_secret=secret).reason
    for number, name in enumerate(secrets):
        url = {"name": name, "key": "url", "environment_variable": "URL"}
        assert not board.say(
            "user/ann", **desire(an_lrp(secrets=[url], memory_mb=64 + number))
        ).reason
        assert not as_brain("finish_rollout").reason
    reason = as_brain("fail_rollout").reason
    assert reason == ("" if is_rolled_back else Reason.INVALID_STATE_TRANSITION)
