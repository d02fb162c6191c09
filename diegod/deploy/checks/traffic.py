"""Rejects a new definition that would misdirect an LRP's traffic."""

import shlex

from diegod.deploy.errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.routes import claims
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp


def require_moved_routes(stored: DesiredLrp, new: LrpDefinition) -> None:
    """A spec file or a command line that predates a `route move` would remove a live route."""
    latest = stored.waiting.desired if stored.HasField("waiting") else stored
    retained = set(claims(new.routes))
    missing = [claim for claim in latest.routes_moved_in if claim not in retained]
    if not missing:
        return
    name, them = name_of(stored), "it" if len(missing) == 1 else "them"
    flags = shlex.join(word for claim in missing for word in _removal_flag(claim))
    raise DeployError(
        Reason.RESOURCE_CONFLICT,
        f"the new definition of {name} would remove {', '.join(missing)}, which {name} received "
        f"with diegod route move. Add {them} to the definition, or first remove {them} with: "
        f"diegod lrp update {name} {flags}",
    )


def require_stable_instance(new: LrpDefinition) -> None:
    """Canaries replace instances, so they would receive everything if no other is left."""
    canaries, name = new.update.canaries, name_of(new)
    is_replicated = new.mode == LrpDefinition.REPLICATED
    if new.update.HasField("canary_percent") and is_replicated and 0 < new.instances <= canaries:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"--canary-percent: the canaries would replace every instance of {name} and receive "
            f"all requests. First run: diegod lrp scale {name} {canaries + 1}",
        )


def _removal_flag(claim: str) -> tuple[str, str]:
    port = claim.removeprefix("port ")
    return ("--publish-rm", port) if port != claim else ("--route-rm", claim.removesuffix("/"))
