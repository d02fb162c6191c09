"""The users of databases. Each command runs the real client code in its own process."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from diegod.client import Client
from diegod.client.connect import Connection
from diegod.deploy import lrp_control
from diegod.deploy.apps.database_bindings import BindOptions
from diegod.deploy.bindings.moving import move_bindings
from diegod.deploy.bindings.targets import bind_database
from diegod.deploy.caller import Caller
from diegod.deploy.databases import operations
from diegod.deploy.databases.operations import DatabaseOptions
from diegod.deploy.databases.recovery import recover_database
from diegod.deploy.documents.bindings import add_bindings
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.databases.names import volume_name
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.resources import VolumeApi
from diegod.v1.backup_pb2 import BackupDestination
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.volume_pb2 import RecoverVolumeRequest, RemoveVolumeRequest
from diegod.world.ids import SeededIds
from tests.sim.databases.checks import CHANGE, DOMAIN, DatabaseChecks, databases_of
from tests.sim.databases.servers import BROKEN

if TYPE_CHECKING:
    from tests.sim.ring import Ring

POSTGRES, VALKEY = ("shop", "blog", "copy"), ("cache", "cache-copy")
#: Each workload uses databases of one engine.
WORKLOADS = {"web": POSTGRES, "worker": POSTGRES, "queue": VALKEY}
REPOSITORY = BackupDestination(
    address="s3:https://s3.example.com/backups",
    environment=["AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key"],
)
#: The fraction of clients that are killed, and the base-10 logarithm of their number of steps.
_LOST, _TURNS = 0.3, (0.5, 2.6)
#: After these errors, the request can still be accepted.
_UNCERTAIN = (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME, Reason.NOT_LEADER)


class User(Caller):
    """One command of a user. Its name starts with the command's, which the checks rely on."""

    def __init__(self, ring: "Ring", checks: DatabaseChecks, name: str, number: int) -> None:
        self.name, self.clock, self.environ = f"{name}-{number}", ring.people, {}
        self._ring, self._checks, self._number = ring, checks, number
        self._chance = ring.chance("database users")
        connection = Connection(ring.client(self.name, ring.people), lambda: asyncio.sleep(0))
        self._client = Client.over(connection, ids=SeededIds(self.name), domain=DOMAIN)
        self.process = ring.clients[self.name]
        self.is_rejected = False
        self._start, self._client.databases.start = self._client.databases.start, self._request

    def report(self, event) -> None:
        if event.text:
            self._ring.note(f"{self.name}: {event.text}")

    def client(self):
        return nullcontext(self._client)

    def patient(self, client: Client) -> Client:
        return client

    async def _request(self, request):
        self.is_rejected = False
        try:
            return await self._start(request)
        except DomainError as error:
            is_lease = "Lease" in type(request).__name__  # a move has several requests
            self.is_rejected = error.reason not in _UNCERTAIN and not is_lease
            raise

    async def create(self, name: str, *, replicas: int = 0) -> None:
        has_repository = replicas or (name in POSTGRES and self._chance.random() < 0.5)
        options = DatabaseOptions(
            engine="valkey" if name in VALKEY else "",
            replicas=replicas,
            repository=REPOSITORY if has_repository else None,
        )
        await operations.create_database(self, self._client, name, options)

    async def update(self, name: str) -> None:
        setting = {f"app.change_{self._number}": self._chance.choice([*"12345", BROKEN])}
        choices = [{}, {"memory_mb": 512 + self._number}, {"size_mb": 20_000 + self._number}]
        if name in POSTGRES:
            choices += [{"settings": setting}] * 3 + [{"repository": REPOSITORY}]
        options = DatabaseOptions(**self._chance.choice(choices))
        await operations.update_database(self, self._client, name, options)

    async def convert(self, name: str) -> None:
        options = DatabaseOptions(replicas=3, repository=REPOSITORY)
        await operations.update_database(self, self._client, name, options)

    async def restore(self, source: str, name: str, *, is_replacement: bool = False) -> None:
        moment, options = None, DatabaseOptions()
        if source in VALKEY and self._chance.random() < 0.5:
            moment = datetime.fromtimestamp(self.clock.wall() - self._chance.uniform(0, 10), UTC)
        await operations.restore_database(
            self, self._client, source, name, moment, options, is_replacement=is_replacement
        )

    async def rotate(self, name: str, workload: str = "") -> None:
        await operations.rotate_passwords(self, self._client, name, workload)

    async def recover(self, name: str) -> None:
        await recover_database(self, self._client, name)

    async def refill(self, name: str) -> None:
        """Run `volume recover`, for a directory that was lost before its first backup."""
        request = RecoverVolumeRequest(name=volume_name(DOMAIN, name))
        await VolumeApi.RECOVER.call(self._client.connection.cluster, request)

    async def accept_loss(self, name: str) -> None:
        request = RemoveVolumeRequest(name=volume_name(DOMAIN, name), accept_loss=True)
        await VolumeApi.REMOVE.call(self._client.connection.cluster, request)

    async def remove(self, name: str) -> None:
        await operations.remove_database(self, self._client, name, delete_data=False)

    async def delete(self, name: str) -> None:
        await operations.remove_database(self, self._client, name, delete_data=True)

    async def undelete(self, name: str) -> None:
        await operations.undelete_database(self, self._client, name)
        self._ring.counts["undelete"] += 1

    async def edit(self, name: str, *, is_broken: bool = False) -> None:
        """Run `lrp update -e`."""
        lrp = (await self._client.lrps.get(name)).desired_lrp
        variables = lrp.definition.environment_variables
        variables[f"{CHANGE}{self._number}"] = "1"
        if is_broken:
            variables[BROKEN] = "1"
        else:
            variables.pop(BROKEN, None)
        await store(self, self._client, lrp.definition, at=lrp.provenance.revision, cause="edit")
        self._ring.counts["lrp update"] += 1

    async def stop(self, name: str) -> None:
        await lrp_control.control(self._client, name, ControlLrpRequest.STOP)
        self._ring.counts["lrp stop"] += 1

    async def start(self, name: str) -> None:
        await lrp_control.control(self._client, name, ControlLrpRequest.START)

    async def deploy(self, name: str) -> None:
        """Run `lrp run`, which adds the bindings of that name to a new definition."""
        lrp = LrpDefinition(process_guid=name, domain=DOMAIN, rootfs="preloaded:busybox")
        lrp.action.run.path, lrp.instances, lrp.memory_mb = "/bin/server", 1, 64
        lrp.environment_variables["RELEASE"], lrp.update.min_healthy_ms = self.name, 500
        await add_bindings(self, self._client, [lrp])
        found = await stored_lrp(self._client, lrp)
        at = found.desired_lrp.provenance.revision if found else 0
        await store(self, self._client, lrp, at=at, cause="deploy")

    async def bind(self, workload: str, name: str) -> None:
        self._checks.wanted_until_s[name][self.name] = math.inf
        await bind_database(self, self._client, name, workload, BindOptions(replace=True))
        self._ring.counts["bind"] += 1

    async def move(self, source: str, name: str) -> None:
        self._checks.wanted_until_s[name][self.name] = math.inf
        await move_bindings(self, self._client, source, name, BindOptions())


class Users:
    def __init__(self, ring: "Ring", checks: DatabaseChecks) -> None:
        self._ring, self._checks, self._chance = ring, checks, ring.chance("database commands")
        self.finished: list[User] = []
        self._count = 0

    async def run(
        self,
        command: Callable[..., Awaitable[None]],
        *names: str,
        patience_s: float = 300.0,
        may_be_lost: bool = False,
        **options: object,
    ) -> bool:
        """Return whether a command has succeeded. Ctrl-C ends it after `patience_s`."""
        ring, self._count = self._ring, self._count + 1
        user = User(ring, self._checks, command.__name__, self._count)
        ring.note(f"{user.name} {' '.join(names)} {options or ''}")
        task = user.process.spawn(command(user, *names, **options))
        if may_be_lost and self._chance.random() < _LOST:
            user.process.die_after(int(10 ** self._chance.uniform(*_TURNS)), user.process.kill)
        await ring.until(lambda: task.done() or user.process.is_dead, patience_s, 0.25)
        if user.process.is_dead:
            ring.faults["client lost"] += 1
        elif task.cancel():
            await ring.until(task.done, 10.0, 0.25)
        user.process.kill()
        ring.network.process_died(user.process, False)
        for users in self._checks.wanted_until_s.values():
            if user.name in users:
                users[user.name] = ring.loop.time()
        self.finished.append(user)
        has_ended = task.done() and not task.cancelled()
        error = task.exception() if has_ended else "it was interrupted"
        ring.note(f"{user.name} has ended: {error or 'done'}")
        if has_ended and error and not isinstance(error, DomainError):
            raise error
        return not error

    async def work_until(self, end_s: float) -> None:
        """Run random commands, as one user."""
        chance = self._chance
        while self._ring.loop.time() < end_s:
            choices = [*self._choices()]
            _, command, names, options = chance.choices(choices, [x[0] for x in choices])[0]
            patience_s = chance.uniform(5.0, 25.0)
            await self.run(command, *names, patience_s=patience_s, may_be_lost=True, **options)
            await asyncio.sleep(chance.uniform(0.0, 3.0))

    def _choices(self):
        """Yield the weight, the method and the arguments of each command that can be useful."""
        chance, checks, counts = self._chance, self._checks, self._ring.counts
        used = {x for each in checks.lrps.values() for x in databases_of(each.definition)}

        def weight(kind: str, usual: float) -> float:
            return usual if counts[kind] else 8 * usual

        for name in (*POSTGRES, *VALKEY):
            alike = POSTGRES if name in POSTGRES else VALKEY
            serving = [each for each in alike if each in checks.lrps] or alike
            record, lrp = checks.records.get(name), checks.lrps.get(name)
            if not lrp:
                options = {"is_replacement": chance.random() < 0.3}
                kind = "restore" if name in POSTGRES else "restore of a backup"
                yield weight(kind, 1.5), User.restore, (chance.choice(serving), name), options
                replicas = 3 * (name in POSTGRES and chance.random() < 0.15)
                yield 2, User.create, (name,), {"replicas": replicas}
            if record is None:
                if name in checks.deleted:
                    yield weight("undelete", 3), User.undelete, (name,), {}
                continue
            removal = 0.1 if name in used else 0.6
            yield weight("remove", removal), User.remove, (name,), {}
            yield weight("delete", removal), User.delete, (name,), {}
            if lrp is None:
                continue
            yield weight("update", 3), User.update, (name,), {}
            yield 2, User.edit, (name,), {"is_broken": chance.random() < 0.15}
            yield weight("rotate", 2) if name in used else 0.3, User.rotate, (name,), {}
            yield weight("recover", 3) if self._has_lost(name) else 0.2, User.recover, (name,), {}
            yield (
                (10, User.start, (name,), {})
                if lrp.stopped
                else (weight("lrp stop", 0.3), User.stop, (name,), {})
            )
            if name in POSTGRES and record.replicas == 1:
                yield weight("convert", 0.4), User.convert, (name,), {}
            if name in used:
                others = [each for each in serving if each != name] or alike
                yield weight("move", 1.5), User.move, (name, chance.choice(others)), {}
        for workload, names in WORKLOADS.items():
            yield 1, User.deploy, (workload,), {}
            yield 0.5, User.edit, (workload,), {}
            yield 0.7, User.bind, (workload, chance.choice(names)), {}
            yield 0.5, User.rotate, (chance.choice(names), workload), {}

    def _has_lost(self, name: str) -> bool:
        rows = self._ring.history.rows.instances_of(name)
        return any(each.placement_error or each.presence == each.SUSPECT for each in rows)
