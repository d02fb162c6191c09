"""Authenticates the browsers of `diegod dashboard`, which all use its user's certificate."""

from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass

from aiohttp import web

from diegod.dashboard.auth import Admission, is_for_us
from diegod.dashboard.server.application import Handler
from diegod.dashboard.server.responses import plain
from diegod.dashboard.server.routes import ACTION_PATH
from diegod.dashboard.viewer import Viewer
from diegod.models.errors import DomainError, Reason

_STRANGER = """\
Open this page with the link that `diegod dashboard` prints. Each link works only once.
For a new link, press Enter in that terminal or run the command again.
"""


@dataclass
class LocalGate:
    """Implements `DashboardGate`."""

    own_viewer: Viewer
    admission: Admission
    scheme: str = "http"

    def routes(self) -> list[web.RouteDef]:
        return []

    async def admit(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        if not is_for_us(request.headers.get("Host", "")):
            return plain("This server accepts only the host names 127.0.0.1 and localhost.\n", 421)
        name = _cookie_name(request)
        if request.path == "/" and self.admission.uses(request.query.get("token", "")):
            # Do not redirect: browsers omit a strict cookie after a redirect that started on
            # another site.
            response = await handler(request)
            response.set_cookie(
                name, self.admission.cookie, httponly=True, samesite="Strict", path="/"
            )
            return response
        if self.admission.knows(request.cookies.get(name, "")):
            return await handler(request)
        return plain(_STRANGER, 403)

    def viewer(self, request: web.Request) -> AbstractAsyncContextManager[Viewer]:
        """A browser cannot add a header to a WebSocket, so an action's token is in its query."""
        token = request.headers.get("Diegod-Token", request.query.get("token", ""))
        needs_token = request.method == "POST" or request.path == ACTION_PATH
        if needs_token and not self.admission.has_used(token):
            message = "open a new link of diegod dashboard in this browser, and try again"
            raise DomainError(Reason.PERMISSION_DENIED, message)
        return nullcontext(self.own_viewer)


def _cookie_name(request: web.Request) -> str:
    """Return a cookie name that is specific to this dashboard, because cookies ignore ports."""
    ours = request.transport.get_extra_info("sockname") if request.transport else None
    return f"diegod-{ours[1] if ours else 0}"
