"""A real member with a connected app. The test acts as the poller and as the task."""

from contextlib import asynccontextmanager

from diegod.config.credentials_variable import VARIABLE, decode_credentials
from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import ReadSecretsRequest
from diegod.models.git import branches
from diegod.raftbbs.api.cluster.certificate_retries import CertificateRetries
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.guard import DeploymentGuard
from diegod.raftbbs.api.git.polls import PollStatus
from diegod.raftbbs.api.git.service import GitService
from diegod.raftbbs.api.git.task_service import GitTaskService
from diegod.raftbbs.controllers.git.alarms import git_alarms
from diegod.raftbbs.controllers.git.follower import GitFollower
from diegod.raftbbs.services import handlers
from diegod.security.authority import new_authority
from diegod.security.credential_identity import load_credential
from diegod.security.request import private_pem
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.git_pb2 import GitConnection, GitPoll, GitRemote
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Resources
from diegod.world import RandomIds, SystemClock
from tests.unit.raftbbs.api.teams import ADMIN, Teams
from tests.unit.raftbbs.bbs import BRAIN, C1, CLUSTER, running, stream_of

IMAGE = f"docker://shop@sha256:{'1' * 64}"
SHOP_APP = {"domain": "shop", "name": "shop"}
REMOTE = GitRemote(url="https://forge.example.com/shop.git", token="the-token")


def web(name="shop", **fields):
    given = {"app": "shop", "domain": "shop", "rootfs": IMAGE, "automatic_hostname": False}
    given["ports"] = [{"container_port": 8080}]
    return LrpDefinition(process_guid=name, **given | fields)


class _EmptyLogs:
    """The dialer for a cell whose containers have no output."""

    def stream(self, *_):
        return stream_of([])


class Connected(Teams):
    def __init__(self, bbs):
        super().__init__(bbs)
        self.clock, self.connections = SystemClock(), GitConnections(bbs.handle)
        self.follower = GitFollower(self.connections, None, self.clock, RandomIds())
        self.api = {
            **handlers(bbs.member, _EmptyLogs(), lambda _: True, 10.0, self.clock.wall),
            **GitService(
                self.connections,
                self.follower.polling,
                self.follower.poll_soon,
                self.clock,
                RandomIds(),
            ).handlers(),
            **GitTaskService(self.connections).handlers(),
            **CertificateRetries(bbs.handle, _no_routers, self.clock.wall).handlers(),
        }
        self.handlers = self.permissions.guarded(
            DeploymentGuard(self.connections).guarded(self.api)
        )
        self.heads = {}

    @property
    def connection(self):
        with self.bbs.handle.state() as state:
            return state.get(GitConnection, "shop/shop")

    def alarms(self):
        with self.bbs.handle.state() as state:
            return [*git_alarms(state, self.connection, PollStatus(), self.clock.wall())]

    async def connect(self, user=ADMIN, **fields):
        await self.call(
            user,
            "GitService/Connect",
            **SHOP_APP,
            **{"remote": REMOTE, "source": {"branch": "main"}} | fields,
        )

    async def advance(self):
        await self.follower.advance(self.connection, self.api)

    async def commit(self, branch="main"):
        self.heads[branch] = RandomIds().new_id() + "0" * 8
        async with self.connections.changing("shop", "shop") as save:
            poll = GitPoll(branch="main", heads=self.heads)
            branches.observe(save.connection, poll, 1, self.clock.wall())
        await self.advance()

    async def start(self, branch="main"):
        """Start the task of the running deployment, and return the principal of its credential."""
        guid = branches.running_deployment(branches.find_branch(self.connection, branch)).task_guid
        with self.bbs.handle.state() as state:
            revision = state.task(guid).provenance.revision
        place = c.PlaceTask(task_guid=guid, row_revision=revision, cell_id="c1", cell_incarnation=1)
        attempt = (await self.bbs.done(BRAIN, place_task=place)).task.attempt
        read = self.handlers["diegod.internal.v1.RingService/ReadSecrets"]
        value = (await read(ReadSecretsRequest(task_guid=guid), C1)).environment_variables[VARIABLE]
        await self.bbs.done(C1, start_task=c.StartTask(task_guid=guid, attempt=attempt))
        return load_credential(decode_credentials(value).tls.parts, self.clock.wall()).principal

    async def deployment(self):
        """Return the principal of a new commit's task, and the token of its lock."""
        await self.commit()
        task = await self.start()
        return task, (await self.call(task, "AppService/Lock", **SHOP_APP)).app.lock.token

    async def end(self, task, token):
        await self.call(task, "AppService/Unlock", **SHOP_APP, token=token)
        await self.call(ADMIN, "TaskService/Cancel", task_guid=f"git-{task.credential_id}")
        await self.advance()

    async def desire(self, task, token, definition):
        fields = {"definition": definition, "by_name": True, "app_lock_token": token}
        return await self.call(task, "LrpService/Desire", **fields, replace_route_options=True)


@asynccontextmanager
async def connected_shop(directory):
    async with running(directory) as bbs:
        shop = Connected(bbs)
        ca = new_authority(CLUSTER, shop.clock.wall())
        stored = c.StoredAuthority(certificate=ca.certificate_pem, key=private_pem(ca.key))
        await bbs.done(ADMIN, save_authority=c.SaveAuthority(authority=stored))
        await bbs.with_brain("backend-choice")
        capacity = Resources(memory_mb=8000, disk_mb=80_000, containers=50)
        await shop.register(rootfs_providers=["docker"], capacity=capacity)
        await shop.lrp(ADMIN, web(branches.POLLER, app=""))
        lock = (await shop.call(ADMIN, "AppService/Lock", **SHOP_APP, create=True)).app.lock
        await shop.call(ADMIN, "AppService/Unlock", **SHOP_APP, token=lock.token)
        await shop.connect()
        yield shop


async def _no_routers(request, caller):
    return GetIngressReply()
