"""A push cluster with Gitea and a served dashboard, and the webhooks that a Git server sends."""

import asyncio
import hmac
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.process.ports import free_ports
from diegod.v1.git_pb2 import GitReply
from tests.cluster.router_process import router
from tests.cluster.waiting import until
from tests.ingress.site import Site
from tests.ingress.team import HOST, ZONE, Team
from tests.push.cluster import PushCluster, push_cluster
from tests.push.forge import Forge, dev_forge
from tests.unit.router.self_signed import self_signed

#: An app that serves the files of its directory.
TINY_APP = {"requirements.txt": "six\n", "Procfile": "web: python -m http.server $PORT\n"}


@dataclass(frozen=True)
class WebhookSite:
    cluster: PushCluster
    forge: Forge
    team: Team

    def get(self, app: str) -> GitReply:
        async def call() -> GitReply:
            async with self.cluster.dev.client() as client:
                return await client.git.get(app)

        return asyncio.run(call())

    def connect(self, app: str, repository: str) -> str:
        """Connect an app over SSH without waiting for a deployment. Return its webhook secret."""
        self.cluster.run("app", "connect", app, self.forge.ssh_url(repository), "--detach")
        connection = self.get(app).connection
        self.forge.add_key(repository, connection.public_key)
        return connection.webhook_secret

    def send_webhook(self, app: str, secret: str, body: bytes = b"{}") -> int:
        """Sign the body as GitHub does, send it through the router, and return the status."""
        signature = hmac.digest(secret.encode(), body, "sha256").hex()
        return self.post(app, {"X-Hub-Signature-256": f"sha256={signature}"}, body)

    def post(self, app: str, headers: dict[str, str], body: bytes) -> int:
        path = f"/hooks/git/default/{app}"
        return self.team.site.request(
            HOST, path, method="POST", headers=headers, body=body, tls=True
        ).status


@contextmanager
def https_router(cluster: PushCluster, directory: Path) -> Iterator[Team]:
    """Run a second router, because the one of a dev cluster has no certificates."""
    certificates = directory / "certificates"
    certificates.mkdir(parents=True)
    (certificates / "site.pem").write_text(self_signed(f"*.{ZONE}"))
    own = ("[router]", f"certificates = {json.dumps(str(certificates))}")
    http_port, https_port = free_ports(2)
    with router(cluster.dev, directory, http_port, f"https_port = {https_port}", *own) as process:
        until("the router is ready", process.is_ready)
        yield Team(Site(cluster.dev, process, https_port, certificates), issuer="")


@contextmanager
def served_dashboard(team: Team) -> Iterator[Team]:
    """Serve it to the operator `ann` and the reader `rita`, both of the domain `default`."""
    for user, role in (("ann", "operator"), ("rita", "reader")):
        team.site.run("user", "add", user, "--role", role, "-d", "default")
    team.site.run("config", "set", "dashboard.host", HOST)
    try:
        team.await_dashboard()
        yield team
    finally:
        team.site.run("config", "unset", "dashboard.host")


@contextmanager
def webhook_site(directory: Path) -> Iterator[WebhookSite]:
    """Run a cluster with one cell, Gitea and the dashboard."""
    with push_cluster(directory, cells=1) as cluster, https_router(cluster, directory) as team:
        forge = dev_forge(cluster)  # it imports the CA, which the dashboard needs
        with served_dashboard(team):
            yield WebhookSite(cluster, forge, team)
