"""The rules for imported and built images."""

from diegod.internal.v1.command_pb2 import KeepImage, RemoveImage
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


def test_a_recent_image_is_pruned_unless_it_was_stored_again(tmp_path):
    board, digest, times = ReplicaBoard.open(tmp_path), "sha256:1", []
    for _ in range(2):
        board.later(1)
        board.say("user/ann", keep_image=KeepImage(image={"digest": digest, "built_domain": "d"}))
        times.append(board.state().imported_image(digest).since)
    removals = (RemoveImage(digest=digest, stored_at=each) for each in (None, *times))
    reasons = [board.say("user/ann", remove_image=each).reason for each in removals]
    assert reasons == ["ResourceConflict", "ResourceConflict", ""]
