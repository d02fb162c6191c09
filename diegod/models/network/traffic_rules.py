"""Checks whether a new definition would misdirect an LRP's traffic.

The BBS and the client both apply these rules.
"""

import shlex
from collections.abc import Iterable

from diegod.models.network.route_option_rules import redirect_loop
from diegod.models.network.routes import claims
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import LrpDefinition, Routes
from diegod.v1.record_pb2 import DesiredLrp


def lost_moved_routes(stored: DesiredLrp, new: Routes) -> str:
    """Return an error if the new definition omits a route that the LRP received by a move, or "".

    A spec file or a command line that predates a `route move` would otherwise remove a live route.
    """
    latest = stored.waiting.desired if stored.HasField("waiting") else stored
    retained = set(claims(new))
    missing = [claim for claim in latest.routes_moved_in if claim not in retained]
    if not missing:
        return ""
    name, them = name_of(stored), "it" if len(missing) == 1 else "them"
    flags = shlex.join(word for claim in missing for word in _removal_flag(claim))
    return (
        f"the new definition of {name} would remove {', '.join(missing)}, which {name} received "
        f"with diegod route move. Add {them} to the definition, or first remove {them} with: "
        f"diegod lrp update {name} {flags}"
    )


def no_stable_instance(new: LrpDefinition) -> str:
    """Return an error if the canaries would replace every instance and get all requests, or ""."""
    canaries, name = new.update.canaries, name_of(new)
    is_replicated = new.mode == LrpDefinition.REPLICATED
    if new.update.HasField("canary_percent") and is_replicated and 0 < new.instances <= canaries:
        return (
            f"the canaries would replace every instance of {name} and receive "
            f"all requests. First run: diegod lrp scale {name} {canaries + 1}"
        )
    return ""


def _removal_flag(claim: str) -> tuple[str, str]:
    port = claim.removeprefix("port ")
    return ("--publish-rm", port) if port != claim else ("--route-rm", claim.removesuffix("/"))


def redirect_loop_with(new: LrpDefinition, lrps: Iterable[DesiredLrp]) -> str:
    """Return an error if the new routes form a redirect loop with those of other LRPs, or "".

    Validation finds only the loops within one LRP.
    """
    others = (lrp for lrp in lrps if lrp.process_guid != new.process_guid)
    routes = [*new.routes.http, *(route for lrp in others for route in lrp.routes.http)]
    loop = next(filter(None, (redirect_loop(route, routes) for route in new.routes.http)), None)
    return f"redirect loop {' → '.join(loop)}" if loop else ""
