"""Ensures that no preview is more open than its app, whichever of them changes."""

from collections.abc import Iterator
from copy import deepcopy

from diegod.internal.v1.command_pb2 import DesireLrp
from diegod.models.errors import DomainError, Reason
from diegod.models.network.route_options import is_protected
from diegod.models.validation import admission
from diegod.raftbbs.api.resources.route_users import auth_secrets
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.formats import is_private_by_default
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.specs.apps.copy_access import CLOSED, app_limit, apply_limit
from diegod.v1.definition_pb2 import LrpDefinition, Routes
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import App


def preview_limit(state: StateView, connection: GitConnection) -> Routes:
    """Return the access limit. Before the app's first release, its protection is unknown."""
    app = records.find_app(state, connection.domain, connection.app) or App()
    web = lrp_in(state, app.domain, app.name) if app.current_release else None
    if web and (web.removing or web.app != app.name):
        web = None
    is_private = is_private_by_default(state)
    naming = IngressRouter.ON_REQUEST if is_private else IngressRouter.UNLESS_PRIVATE
    return app_limit(web, naming, has_router_domain=any(each.domain for each in state.routers()))


def restrict_preview(state: StateView, connection: GitConnection, lrp: LrpDefinition) -> bool:
    """Apply the app's protection to a valid definition, and return whether that changed it."""
    limit = preview_limit(state, connection)
    return apply_limit(lrp, limit, is_private_by_default=is_private_by_default(state))


def check_preview_access(state: StateView, lrp: LrpDefinition) -> None:
    """Raise DomainError if the definition would make a preview more open than its app."""
    for each in state.scan(GitConnection) if lrp.app else ():
        is_preview = App(domain=lrp.domain, name=lrp.app) in _previews(each)
        if is_preview and restrict_preview(state, each, deepcopy(lrp)):
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f"{lrp.app} is a preview, and must have the protection of its app. Change the "
                f"routes of {each.app} in domain {each.domain} first",
            )


def protection_updates(state: StateView, connection: GitConnection) -> Iterator[DesireLrp]:
    """Yield an in-place update for each LRP of a preview that lacks the app's protection.

    They skip admission, so that a missing password secret cannot leave a preview open. The routers
    then reject every client.
    """
    for row in (x for app in _previews(connection) for x in records.lrps_of(state, app)):
        stored = state.lrp_definition(row.process_guid, row.definition_revision)
        definition = LrpDefinition.FromString(stored or b"")
        if definition.routes != row.routes:  # after a rollback or a move
            definition.routes.CopyFrom(row.routes)
        if not row.removing and restrict_preview(state, connection, definition):
            new = admission.lrp_row(definition)
            new.instances = row.instances
            new.needs.CopyFrom(row.needs)  # with the restrictions of the user who stored it
            if row.HasField("autoscale"):
                new.autoscale.CopyFrom(row.autoscale)
            yield DesireLrp(
                desired_lrp=new,
                definition=definition.SerializeToString(deterministic=True),
                expected_revision=row.provenance.revision,
                in_place_of=row.definition_revision,
            )


def access_note(state: StateView, connection: GitConnection) -> str:
    """Describe why the previews reject clients, or return "" if they are open."""
    limit, app, domain = (
        preview_limit(state, connection),
        connection.app,
        connection.previews.domain,
    )
    if not (domain and is_protected(limit.http[0])):
        return ""
    if closed := " ".join(each.path for each in limit.http if each.allow_from == CLOSED):
        why = "has no release yet, no route for that path, or routes with conflicting protection"
        return f"the previews reject all clients at {closed}, because {app} {why}"
    for name in sorted(x for x in auth_secrets(limit) if state.secret(domain, x) is None):
        return f"the previews need their own passwords: diegod secret set {name} -d {domain} USER=-"
    return f"the previews have the protection of the routes of {app}"


def _previews(connection: GitConnection) -> list[App]:
    created = (each for each in connection.preview_branches if f"app/{each.app}" in each.owned)
    return [App(domain=each.domain, name=each.app) for each in created]
