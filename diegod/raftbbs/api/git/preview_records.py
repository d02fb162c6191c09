"""Looks up the records that a preview has created."""

from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.raftbbs.core.apps.records import find_app
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import App, DesiredLrp, Volume


def owned_record(
    state: StateView, domain: str, record: str
) -> App | DesiredLrp | Volume | StoredSecret | None:
    """Look up a record of a preview. `record` is KIND/NAME."""
    kind, _, name = record.partition("/")
    if kind == "volume":
        volume = state.volume(name)
        return volume if volume and volume.domain == domain else None
    if kind == "secret":
        return state.secret(domain, name)
    return find_app(state, domain, name) if kind == "app" else lrp_in(state, domain, name)
