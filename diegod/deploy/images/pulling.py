"""Makes cells pull an image, and reports their progress."""

from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.hints.printable import one_line
from diegod.status.images import progress
from diegod.v1.image_pb2 import PullImageReply
from diegod.v1.record_pb2 import ImagePull

if TYPE_CHECKING:
    from diegod.client import Client


async def pull_on_cells(
    caller: Caller, client: "Client", rootfs: str, *, cell: str = "", domain: str = ""
) -> list[PullImageReply]:
    """Report the progress, and return the last reply of each cell."""
    ended: list[PullImageReply] = []
    printed: dict[str, str] = {}
    async for reply in client.images.pull(rootfs, cell, domain=domain):
        if reply.ended:
            ended.append(reply)
        line = _line(rootfs, reply)
        if line != printed.get(reply.cell_id):
            caller.note(f"  {reply.cell_id}  {line}")
        printed[reply.cell_id] = line
    return ended


def _line(rootfs: str, reply: PullImageReply) -> str:
    if reply.error:
        return one_line(reply.error)
    if reply.ended:
        return f"pulled {rootfs}"
    done, total = reply.bytes_done, reply.bytes_total
    return progress(ImagePull(image=rootfs, bytes_done=done, bytes_total=total))
