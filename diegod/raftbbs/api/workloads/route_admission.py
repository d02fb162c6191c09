"""The checks of an LRP's routes that depend on its stored routes or on the cluster."""

from collections.abc import Iterator

from diegod.models.errors import Problem
from diegod.models.network.traffic_rules import no_stable_instance, redirect_loop_with
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import LrpDefinition


def traffic_problems(
    state: StateView, new: LrpDefinition, before: LrpDefinition
) -> Iterator[Problem]:
    """Report redirect loops and invalid canary shares.

    Only changes are checked, so that a stored definition can always be stored again.
    """
    if _redirects(new) - _redirects(before) and (
        why := redirect_loop_with(new, state.desired_lrps())
    ):
        yield Problem("routes", why)
    has_new_share = new.update.canary_percent not in (0, before.update.canary_percent)
    if before.process_guid and has_new_share and (why := no_stable_instance(new)):
        yield Problem("update.canary_percent", why)


def _redirects(lrp: LrpDefinition) -> set[tuple[str, str, str]]:
    return {(e.hostname, e.path, e.redirect_to) for e in lrp.routes.http if e.redirect_to}
