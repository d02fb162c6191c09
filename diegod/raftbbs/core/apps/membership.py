"""Checks the `app` field of a task or an LRP that is desired.

The app need not exist, so that an exported definition can be applied to another cluster. A later
push of that app adopts the LRP.
"""

from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.apps.records import find_app
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import DesiredLrp, Task


def check_lrp_app(view: View, old: DesiredLrp | None, new: DesiredLrp) -> Refused | None:
    """Reject a definition that would move an LRP into, out of or between apps."""
    if old is None or old.removing or old.domain != new.domain or old.app == new.app:
        return app_being_removed(view, new)
    owner = f"belongs to app {old.app}" if old.app else "does not belong to an app"
    fix = (
        f"so app {new.app} cannot use that name. Choose another name, or remove the LRP"
        if new.app
        else f"but the definition lacks `app: {old.app}`. Add that field, or choose another name"
    )
    return Refused(
        Reason.RESOURCE_EXISTS, f"LRP {name_of(old)} in domain {old.domain} {owner}, {fix}"
    )


def app_being_removed(view: View, new: DesiredLrp | Task) -> Refused | None:
    app = find_app(view, new.domain, new.app) if new.app else None
    if app is None or not app.removing:
        return None
    return Refused(Reason.INVALID_STATE_TRANSITION, f"app {app.name} is being removed")
