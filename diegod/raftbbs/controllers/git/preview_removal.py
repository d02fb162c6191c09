"""Removes the records that a preview has created."""

from typing import Any

from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.raftbbs.api.git.preview_records import owned_record
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.app_pb2 import RemoveAppRequest
from diegod.v1.git_pb2 import GitBranch
from diegod.v1.lrp_pb2 import RemoveLrpRequest
from diegod.v1.record_pb2 import App, DesiredLrp, Volume
from diegod.v1.secret_pb2 import RemoveSecretRequest
from diegod.v1.volume_pb2 import RemoveVolumeRequest


async def remove_owned(
    handle: MemberHandle, api: Handlers, user: Principal, branch: GitBranch
) -> None:
    """Remove a preview's records through the API's handlers.

    They raise DomainError while a volume or a secret is in use.
    """
    domain = branch.domain
    # The app and the LRPs come first, and a database's volume precedes its secret.
    for record in sorted(branch.owned, key=lambda each: (each.startswith("secret/"), each)):
        kind, _, name = record.partition("/")
        with handle.state() as state:
            found = owned_record(state, domain, record)
        request: Any
        match found:
            case App():
                request = RemoveAppRequest(domain=domain, name=name, force=True)
            case DesiredLrp(removing=False):
                request = RemoveLrpRequest(process_guid=found.process_guid)
            case Volume(removing=False):
                is_lost = any(each.lost for each in found.folders)
                request = RemoveVolumeRequest(name=name, accept_loss=is_lost)
            case StoredSecret():
                request = RemoveSecretRequest(domain=domain, name=name)
            case _:
                continue
        request.cause = f"the preview of branch {branch.name} is removed"
        await api[f"diegod.v1.{kind.title()}Service/Remove"](request, user)
