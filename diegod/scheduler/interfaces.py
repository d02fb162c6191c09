"""The interfaces of the brain's external dependencies, other than the clock and the id source."""

from collections.abc import AsyncIterator, Sequence
from typing import Protocol

from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.internal.v1.ring_pb2 import ReadLoadReply, ReadLoadRequest, RenewReply, RenewRequest
from diegod.scheduler.core.alerts.alerting import MemberReport
from diegod.scheduler.core.convergence.callback_message import CallbackResponse
from diegod.v1.definition_pb2 import EgressRule
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.v1.ingress_pb2 import GetIngressReply


class BrainBbs(Protocol):
    """The BBS, whichever member leads it at the moment."""

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        """One outcome each, in order. Raises DomainError for the whole call: UNKNOWN_OUTCOME when
        nobody can tell, any other reason when certainly nothing was applied."""

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """The rows, then what changes. Ends, or raises DomainError, when the connection goes."""

    async def renew(self, request: RenewRequest) -> RenewReply:
        """Raises DomainError when the renewal was not answered."""

    async def read_load(self, request: ReadLoadRequest) -> ReadLoadReply:
        """Return the metrics of autoscaled LRPs. Raises DomainError."""


class AlertSender(Protocol):
    """Whom `[alerts]` names, and how they are told."""

    @property
    def addresses(self) -> Sequence[str]:
        """Digests: they go into the state of the cluster, and have no secret in them."""

    async def send(self, address: str, title: str, text: str) -> str:
        """Why it was not told, without any secret; "" when it was."""


class MembersOfBbs(Protocol):
    async def alarms(self) -> Sequence[MemberReport]:
        """What each member of the BBS says of itself. Raises DomainError: nobody answers."""

    async def ingress(self) -> GetIngressReply | None:
        """The routers' reports, or None if the leader does not return them."""


class CallbackSender(Protocol):
    """How the end of a task is told to its callback URL."""

    async def post(
        self,
        url: str,
        body: bytes,
        timeout_s: float,
        idempotency_key: str,
        domain_egress: Sequence[EgressRule] = (),
    ) -> CallbackResponse:
        """One POST of a JSON document. Whatever goes wrong is an answer, never an exception.

        `domain_egress`: the egress rules of the task's domain.
        """
