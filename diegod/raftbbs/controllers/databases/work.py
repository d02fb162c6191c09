"""The inputs of a step: its operation, the cluster's state, and the engines."""

import hmac
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from diegod.internal.v1.command_pb2 import StoredDatabaseOperation
from diegod.models.databases.names import secret_name, short_command, volume_name
from diegod.models.databases.records import StoredParts, no_server
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.api.resources.volumes import volume_status
from diegod.raftbbs.core.databases import lookup
from diegod.raftbbs.store.state import StateView
from diegod.security.shared_certificate import shared_certificate
from diegod.specs.databases.descriptions import described_engine
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import Database, DatabaseDefinition, DatabaseOperation
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp, Setting
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus

_Level = DatabaseOperation.Message
_MESSAGES_MAX = 200


class EngineSupply(NamedTuple):
    """The leader's engines. The BBS cannot import them, so its node passes them in."""

    engines: Callable[[], Iterable[ManagedEngine]] = tuple  # the default engine is the first
    #: Takes a domain, an engine and the cluster's settings. Raises DeployError.
    image_task: Callable[[str, ManagedEngine, Iterable[Setting]], TaskDefinition] = (
        lambda _domain, _engine, _settings: TaskDefinition()
    )
    certificate: Callable[[Iterable[str]], bytes] = shared_certificate


class ManagedDatabase(NamedTuple):
    """A database as it was stored when it was read. One that does not exist has only its name."""

    record: Database
    parts: StoredParts
    volume: VolumeStatus

    @classmethod
    def of(cls, state: StateView, domain: str, name: str) -> "ManagedDatabase":
        if (record := lookup.stored_database(state, domain, name)) is None:
            return cls(Database(domain=domain, name=name), StoredParts(Secret()), VolumeStatus())
        parts = lookup.parts_of(state, record)
        return cls(
            record, parts, volume_status(state, parts.volume) if parts.volume else VolumeStatus()
        )

    @property
    def exists(self) -> bool:
        return bool(self.record.data_format)

    @property
    def name(self) -> str:
        return self.record.name

    @property
    def secret_name(self) -> str:
        return secret_name(self.name)

    @property
    def volume_name(self) -> str:
        return volume_name(self.record.domain, self.name)

    def has_key(self, key: str) -> bool:
        return key in self.parts.secret.keys

    def command(self, verb: str, *arguments: str) -> str:
        return short_command(self.record, verb, *arguments)

    def require_server(self) -> DesiredLrp:
        if (server := self.parts.server) is None:
            raise no_server(self.record)
        return server


@dataclass
class DatabaseWork:
    """After each action, `state` is a newer one. A step must retain no iterator of it."""

    stored: StoredDatabaseOperation
    supply: EngineSupply
    state: StateView = field(init=False)
    now: float = 0.0
    _database: ManagedDatabase | None = None

    def resume(self, state: StateView, now: float) -> None:
        self.state, self.now, self._database = state, now, None

    @property
    def domain(self) -> str:
        return self.stored.domain

    @property
    def name(self) -> str:
        return self.stored.name

    @property
    def operation(self) -> DatabaseOperation:
        return self.stored.operation

    @property
    def change(self) -> DatabaseDefinition:
        return self.stored.operation.change

    @property
    def database(self) -> ManagedDatabase:
        self._database = self._database or self.other(self.name)
        return self._database

    def other(self, name: str) -> ManagedDatabase:
        return ManagedDatabase.of(self.state, self.domain, name)

    @property
    def engine(self) -> ManagedEngine:
        """The engine, with the packages of the extensions that the database has or gets."""
        record = self.database.record
        return self.engine_of(record).with_extensions([*record.extensions, *self.change.extensions])

    def engine_of(self, record: Database) -> ManagedEngine:
        """Raises DeployError."""
        plugin = self.stored.plugin
        known = [described_engine(plugin)] if plugin.name else self.supply.engines()
        for each in known:
            if each.data_format == record.data_format:
                return each
        why = f"database {record.name} is {record.data_format}, but the leader lacks that engine"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Use a client that has its plugin")

    def secret_values(self, name: str) -> Mapping[str, bytes]:
        stored = self.state.secret(self.domain, name)
        return stored.versions[-1].values if stored else {}

    def password(self, purpose: str) -> str:
        """Return 128 random bits that need no quoting in a URL. Every leader gets the same ones."""
        return hmac.digest(self.stored.seed.encode(), purpose.encode(), "sha256")[:16].hex()

    def announce(self, text: str) -> None:
        self.operation.step, self.operation.progress = text, ""
        self._say(_Level.STEP, text)

    def note(self, text: str) -> None:
        self._say(_Level.NOTE, text)

    def warn(self, text: str) -> None:
        self._say(_Level.WARNING, text)

    def _say(self, level: _Level.Level.ValueType, text: str) -> None:
        message, messages = _Level(level=level, text=text), self.operation.messages
        if message not in messages and len(messages) < _MESSAGES_MAX:
            messages.append(message)
