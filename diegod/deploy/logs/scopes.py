"""Selects and names the instances whose logs are followed, and decides when that ends. Pure."""

from dataclasses import dataclass, field
from typing import Protocol

from diegod.deploy.lookup.apps import process_type
from diegod.status.workload_texts import instance_ref
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp


class LogScope(Protocol):
    @property
    def request(self) -> WatchRequest:
        """The watch whose changes `observe` receives."""

    def observe(self, change: Change) -> None: ...

    def name_of(self, row: ActualLrp) -> str:
        """Return the label of the instance's lines, or "" if it is not in the scope."""

    def is_over(self) -> bool: ...


@dataclass
class LrpScope:
    """The instances of one LRP, until it is removed."""

    guid: str
    index: int | None = None  # None: all instances
    _desired: DesiredLrp | None = None

    @property
    def request(self) -> WatchRequest:
        return WatchRequest(guid=self.guid, kinds=["desired_lrp", "actual_lrp"])

    def observe(self, change: Change) -> None:
        if change.HasField("desired_lrp"):
            self._desired = None if change.verb == Change.REMOVED else change.desired_lrp

    def name_of(self, row: ActualLrp) -> str:
        return instance_ref(row) if self.index in (None, row.index) else ""

    def is_over(self) -> bool:
        return self._desired is None


@dataclass
class ServiceScope(LrpScope):
    """The containers of a Compose service, until it has exited, or is stopped or removed."""

    service: str = ""
    _finished: dict[int, bool] = field(default_factory=dict)  # by index

    def observe(self, change: Change) -> None:
        super().observe(change)
        if change.HasField("actual_lrp"):
            row = change.actual_lrp
            self._finished[row.index] = row.finished and change.verb != Change.REMOVED

    def name_of(self, row: ActualLrp) -> str:
        return super().name_of(row) and f"{self.service}-{row.index + 1}"

    def is_over(self) -> bool:
        if self._desired is None or self._desired.stopped:
            return True
        return all(map(self._finished.get, range(max(self._desired.instances, 1))))


@dataclass
class AppScope:
    """The instances of an app across its releases, until it is removed."""

    app: str
    domain: str
    process: str = ""  # empty: all process types
    _types: dict[str, str] = field(default_factory=dict)  # by process guid
    _exists: bool = False

    @property
    def request(self) -> WatchRequest:
        return WatchRequest(kinds=["app", "desired_lrp", "actual_lrp"], domain=self.domain)

    def observe(self, change: Change) -> None:
        lrp = change.desired_lrp
        if change.HasField("app") and change.app.name == self.app:
            self._exists = change.verb != Change.REMOVED
        elif lrp.app == self.app and self.process in ("", process_type(lrp)):
            self._types[lrp.process_guid] = process_type(lrp)
        else:
            self._types.pop(lrp.process_guid, None)

    def name_of(self, row: ActualLrp) -> str:
        kind = self._types.get(row.process_guid)
        return f"{kind}/{row.index}" if kind else ""

    def is_over(self) -> bool:
        return not self._exists
