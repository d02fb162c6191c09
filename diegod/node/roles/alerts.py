"""Sends notifications to the addresses in `[alerts]`, and reads the problems to notify."""

import asyncio
import hashlib
import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from diegod.config import rules
from diegod.config.schema import AlertsSettings, Settings
from diegod.models.errors import DomainError, Reason
from diegod.models.limits import SETTINGS_FILE_BYTES_MAX
from diegod.process.live_value import LiveValue
from diegod.process.statuses import WRONG_USAGE, StartError
from diegod.rpc.client import ClusterClient
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.cluster import ClusterApi
from diegod.security.identity import Principal
from diegod.status.problems import ProblemStarts
from diegod.telemetry.alert_addresses import shown_host
from diegod.v1.brain_pb2 import TestAlertsReply, TestAlertsRequest
from diegod.v1.problem_pb2 import ListProblemsReply, ListProblemsRequest
from diegod.world.async_programs import run_program_async
from diegod.world.text_files import TextError, decoded, read_bytes

_TOLD_WITHIN_S = 60.0


def addresses_of(settings: AlertsSettings) -> Sequence[str]:
    """Return the alert addresses from the settings, then those from the configured file.

    Raises StartError, whose message never contains an address.
    """
    addresses = list(settings.to)
    if settings.to_file:
        try:
            lines = decoded(
                read_bytes(Path(settings.to_file), SETTINGS_FILE_BYTES_MAX)
            ).splitlines()
        except (OSError, TextError) as error:
            why = getattr(error, "strerror", "") or str(error)
            message = f"[alerts] to_file: cannot read {settings.to_file}: {why}"
            raise StartError(message, WRONG_USAGE) from None
        for number, line in enumerate(lines, 1):
            if (address := line.strip()) and not address.startswith("#"):
                try:
                    addresses.append(rules.any_alert_address(address))
                except ValueError as error:
                    raise StartError(f"{settings.to_file}:{number} {error}", WRONG_USAGE) from None
    return list(dict.fromkeys(addresses))


def public_name(address: str) -> str:
    """Return a name that is safe to show: an email address, or a service's scheme and host."""
    if address.startswith("mailto:") and not address.startswith("mailto://"):
        return address
    parts = urlsplit(address)
    return f"{parts.scheme}://{shown_host(parts)}"


def digest_of(address: str) -> str:
    """Return a hash that identifies the address in the cluster's state.

    It excludes the password, because the hash could otherwise be used to test guesses.
    """
    parts = urlsplit(address)
    to = parse_qs(parts.query).get("to", [])
    public = [parts.scheme, parts.hostname or "", parts.username or "", parts.path, *to]
    return hashlib.sha256("\n".join(public).encode()).hexdigest()[:16]


async def tell(address: str, title: str, text: str) -> str:
    """Send a notification from a subprocess. Return an error without secrets, or "" on success."""
    asked = json.dumps({"address": address, "title": title, "text": text}).encode()
    command = [sys.executable, "-m", "diegod.telemetry.notifier"]
    try:  # its errors are dropped, because a traceback would contain the address
        done = await run_program_async(command, _TOLD_WITHIN_S, given=asked)
    except TimeoutError:
        return f"no response within {_TOLD_WITHIN_S:g} s"
    except OSError as error:  # for example, out of memory; the brain must keep running
        return f"cannot start the notifier process ({error.strerror})"
    if not done.status:
        return ""
    return done.text.strip() or f"the notifier exited with status {done.status}"


class NamedAddresses:
    """Implements `scheduler.interfaces.AlertSender`."""

    def __init__(self, addresses: Sequence[str]) -> None:
        self.update(addresses)

    def update(self, addresses: Sequence[str]) -> None:
        self._addresses: Mapping[str, str] = {digest_of(each): each for each in addresses}

    @property
    def addresses(self) -> Sequence[str]:
        return list(self._addresses)

    async def send(self, address: str, title: str, text: str) -> str:
        if (known := self._addresses.get(address)) is None:
            return "the address was removed from the settings"
        why_not = await tell(known, title, text)
        return f"{public_name(known)}: {why_not}" if why_not else ""

    async def send_test(self, settings: Settings) -> TestAlertsReply:
        title = f"{settings.cluster.name}: test notification"
        text = f"This is a test notification from {settings.node.id}. No action is needed."
        addresses = list(self._addresses.values())
        problems = await asyncio.gather(*(tell(each, title, text) for each in addresses))
        reply = TestAlertsReply(node_id=settings.node.id)
        for address, problem in zip(addresses, problems, strict=True):
            reply.deliveries.add(address=public_name(address), problem=problem)
        return reply


def alert_sender(live: LiveValue[Settings]) -> NamedAddresses:
    """Create the alert sender, which follows changes to `alerts.to`. Raises StartError."""
    from_file = addresses_of(replace(live.current.alerts, to=()))
    sender = NamedAddresses([*live.current.alerts.to, *from_file])
    live.on_change(lambda new: sender.update([*new.alerts.to, *from_file]))
    return sender


def alert_test_handlers(settings: Settings, sender: NamedAddresses) -> Handlers:
    async def send_test(request: TestAlertsRequest, caller: Principal) -> TestAlertsReply:
        return await sender.send_test(settings)

    return {"diegod.v1.BrainService/TestAlerts": send_test}


class LeaderProblems:
    """Implements `scheduler.interfaces.ProblemSource`."""

    def __init__(self, cluster: ClusterClient) -> None:
        self._cluster = cluster
        self._starts: ProblemStarts = {}

    async def problems(self, *, has_recipients: bool) -> ListProblemsReply:
        request = ListProblemsRequest(has_recipients=has_recipients)
        try:
            return await ClusterApi.LIST_PROBLEMS.call(self._cluster, request)
        except DomainError as error:
            if error.reason is not Reason.UNIMPLEMENTED:
                raise
        # For 0.6 only: its leader has no list, and does not let a brain read the network.
        from diegod.client import Client
        from diegod.client.connect import Connection
        from diegod.client.problems import compute_problems

        client = Client.over(Connection(self._cluster, partial(asyncio.sleep, 0)))
        reply, self._starts = await compute_problems(client, self._starts, with_network=False)
        return reply
