"""Follows a deployment that runs in the cluster."""

import asyncio
from codecs import getincrementaldecoder
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.events import BuildOutput
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.task_follower import TaskFollower
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.git.branches import find_branch, is_due, running_deployment
from diegod.v1.git_pb2 import GitDeployment, GitReply

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 0.25
_NOTE_S = 5.0


async def follow_deployment(
    caller: Caller, client: "Client", reply: GitReply, branch_name: str = ""
) -> GitDeployment:
    """Print the logs until the branch has nothing left to deploy. Return its last deployment."""
    client, followed = caller.patient(client), ""
    name, domain = reply.connection.app, reply.connection.domain
    note_at = caller.clock.monotonic() + _NOTE_S
    while branch := find_branch(reply.connection, branch_name):
        running = running_deployment(branch)
        is_waiting = is_due(branch) or branch.HasField("request") or not branch.head
        if running and running.task_guid != followed:
            await _copy_log(caller, client, followed := running.task_guid)
        elif not (running or is_waiting) and branch.deployments:
            return branch.deployments[0]
        elif not running:
            if (
                why := reply.obstacle
                or reply.poll_error
                or (branch_name and reply.preview_obstacle)
            ):
                raise DeployError(Reason.FAILED, f"the deployment cannot start: {why}")
            if not followed and caller.clock.monotonic() > note_at:
                caller.note("waiting for other deployments to finish")
                note_at = float("inf")
        await asyncio.sleep(_POLL_S)
        reply = await client.git.get(name, domain=domain)
    raise DeployError(Reason.RESOURCE_NOT_FOUND, f"the branch {branch_name} was deleted")


async def _copy_log(caller: Caller, client: "Client", guid: str) -> None:
    decoder = getincrementaldecoder("utf-8")("replace")

    def write(stream: int, data: bytes) -> None:
        caller.report(BuildOutput(decoder.decode(data)))

    try:
        await or_none(TaskFollower(caller, client, guid, write).follow())
    except asyncio.CancelledError:
        caller.note(f"the deployment continues. To stop it: {caller.cli} task cancel {guid}")
        raise
