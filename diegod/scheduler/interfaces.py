"""The interfaces of the brain's external dependencies, other than the clock and the id source."""

from collections.abc import AsyncIterator, Sequence
from typing import Protocol

from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.internal.v1.ring_pb2 import ReadLoadReply, ReadLoadRequest, RenewReply, RenewRequest
from diegod.scheduler.core.convergence.callback_message import CallbackResponse
from diegod.v1.definition_pb2 import EgressRule
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.v1.problem_pb2 import ListProblemsReply


class BrainBbs(Protocol):
    """A client of the current BBS leader."""

    async def submit(self, commands: Sequence[Command]) -> Sequence[Outcome]:
        """Apply the commands, and return one outcome for each, in order.

        Raise DomainError if the whole call fails. UNKNOWN_OUTCOME means that the commands may have
        been applied; any other reason means that none was.
        """

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Stream all records, then their changes. End or raise DomainError on disconnection."""

    async def renew(self, request: RenewRequest) -> RenewReply:
        """Renew the lease. Raise DomainError if there is no response."""

    async def read_load(self, request: ReadLoadRequest) -> ReadLoadReply:
        """Return the metrics of autoscaled LRPs and of machines. Raise DomainError on failure."""


class AlertSender(Protocol):
    """Sends notifications to the addresses that `[alerts]` configures."""

    @property
    def addresses(self) -> Sequence[str]:
        """A hash of each notification address.

        An address can contain a secret, so only its hash is stored in the BBS.
        """

    async def send(self, address: str, title: str, text: str) -> str:
        """Send one message. Return "" on success, or else an error that contains no secret."""


class ProblemSource(Protocol):
    async def problems(self, *, has_recipients: bool) -> ListProblemsReply:
        """Return the cluster's problems. Raise DomainError if the BBS does not respond."""


class CallbackSender(Protocol):
    """Posts the result of a task to its callback URL."""

    async def post(
        self,
        url: str,
        body: bytes,
        timeout_s: float,
        idempotency_key: str,
        domain_egress: Sequence[EgressRule] = (),
    ) -> CallbackResponse:
        """POST a JSON document once. Return any failure as a response; never raise.

        `domain_egress` holds the egress rules of the task's domain.
        """
