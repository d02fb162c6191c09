"""Users are notified once when an alert fires and once when it resolves, even across failovers."""

import asyncio
from collections.abc import Callable, Sequence

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.scheduler.alert_watch import BATCH_INTERVAL_S, AlertWatch
from diegod.scheduler.core.alerts.alerting import ALERTS_MAX, RESOLVED_AFTER_S
from diegod.status.problems import find_problems
from diegod.status.problems.facts import RESTART_S
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate
from diegod.v1.problem_pb2 import ListProblemsReply
from diegod.v1.record_pb2 import Cell
from diegod.world.ids import SeededIds
from tests.unit.cli.records import NOW
from tests.unit.scheduler.in_memory_bbs import LOCK, BrainTestClient
from tests.unit.scheduler.test_brain import Cluster, play
from tests.unit.scheduler.virtual_time import LoopClock
from tests.unit.status.problems.clusters import healthy

CHECK_S = 10.0
FULL = Alarm(kind="disk", what="bbs-1 has 60 MB of free disk")


class Mailbox:
    """A fake alert sender and a fake BBS leader, shared by all brains."""

    def __init__(self, *addresses: str) -> None:
        self.addresses: Sequence[str] = addresses or ("ann",)
        self.sent: list[tuple[str, str, str]] = []
        self.unreachable: set[str] = set()
        self.tries = 0
        self.facts, self._starts = healthy(), {}
        self.reply: ListProblemsReply | None = None  # it replaces the list of `facts`
        self.is_cut_off = False

    async def send(self, address: str, title: str, text: str) -> str:
        self.tries += 1
        if address in self.unreachable:
            return "it is not there"
        self.sent.append((address, title, text))
        return ""

    async def problems(self, *, has_recipients: bool) -> ListProblemsReply:
        if self.is_cut_off:
            raise DomainError(Reason.UNAVAILABLE, "nobody answers")
        now = NOW + asyncio.get_running_loop().time()
        reply, self._starts = find_problems(self.facts, now, self._starts)
        return self.reply or reply

    def watch(self, bbs: BrainTestClient, clock: LoopClock, ids: SeededIds) -> AlertWatch:
        return AlertWatch("prod", bbs, self, self, clock, ids, CHECK_S)

    def received(self, count: int) -> Callable[[], bool]:
        return lambda: len(self.sent) == count


@pytest.mark.integration
def test_alert_is_sent_once_when_firing_and_once_when_resolved() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        box.facts.cells[0] = Cell(cell_id="cell-1", state=Cell.MISSING)
        cluster.start(alerts=box.watch)
        await cluster.stays(box.received(0), RESTART_S - 1)  # it may only be restarting
        await cluster.until(box.received(1), 2 * CHECK_S)
        _, title, text = box.sent[0]
        assert title == "prod: cell cell-1 is missing: it has stopped sending heartbeats"
        assert "diegod alerts show DiegodCellMissing" in text
        await cluster.stays(box.received(1), 600)
        box.facts = healthy()
        await cluster.stays(box.received(1), RESOLVED_AFTER_S - 1)
        await cluster.until(box.received(2), 3 * CHECK_S)
        assert (
            box.sent[1][1]
            == "prod: resolved: cell cell-1 is missing: it has stopped sending heartbeats"
        )
        await cluster.until(lambda: not cluster.board.lock(LOCK).alerts, CHECK_S)
        await cluster.stays(box.received(2), 600)

    play(scenario, cell_poll_s=CHECK_S)


@pytest.mark.integration
def test_certificate_expiry_alert_resolves_only_after_a_complete_router_report() -> None:
    box = Mailbox()
    certificate = IngressCertificate(
        name="shop.example.com", state=IngressCertificate.EXPIRING, fingerprint="ab" * 32
    )

    async def scenario(cluster: Cluster) -> None:
        box.facts.ingress.certificates.append(certificate)
        cluster.start(alerts=box.watch)
        await cluster.until(box.received(1), 2 * CHECK_S)
        await cluster.until(lambda: cluster.board.lock(LOCK).alerts, CHECK_S)
        assert "shop.example.com" in box.sent[0][1]
        assert "diegod alerts show DiegodHttpsCertificateExpiring" in box.sent[0][2]
        assert "shop" not in cluster.board.lock(LOCK).alerts[0].about  # every user can read it
        box.facts.ingress = GetIngressReply(is_partial=True)
        await cluster.stays(box.received(1), 2 * RESOLVED_AFTER_S)
        box.facts = healthy()
        box.facts.read_errors.append("no answer")
        await cluster.stays(box.received(1), 2 * RESOLVED_AFTER_S)
        box.facts = healthy()
        await cluster.until(box.received(2), RESOLVED_AFTER_S + 3 * CHECK_S)
        assert "resolved" in box.sent[1][1]

    play(scenario, cell_poll_s=CHECK_S)


def test_warnings_do_not_displace_a_critical_alert() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        late = Alarm(kind="backup", what="late", is_warning=True)
        box.facts.alarms = [(f"bbs-{number}", late) for number in range(ALERTS_MAX + 5)]
        cluster.start(alerts=box.watch)
        await cluster.until(box.received(1), 2 * CHECK_S)
        box.facts.alarms.append(("bbs-1", FULL))
        await cluster.until(box.received(2), BATCH_INTERVAL_S + 2 * CHECK_S)
        assert box.sent[1][1] == f"prod: {FULL.what}"
        await cluster.stays(box.received(2), 3 * BATCH_INTERVAL_S)

    play(scenario, cell_poll_s=CHECK_S)


@pytest.mark.integration
def test_new_brain_does_not_repeat_notifications() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        box.facts.alarms = [("bbs-1", FULL)]
        cluster.start("brain-1", alerts=box.watch)
        await cluster.until(box.received(1), 5)
        await cluster.until(lambda: cluster.board.lock(LOCK).alerts, 5)
        cluster.start("brain-2", alerts=box.watch)
        cluster.kill("brain-1")
        cluster.expire_lock()
        await cluster.until(lambda: cluster.brains["brain-2"].status().active, 5)
        await cluster.stays(box.received(1), 300)
        box.facts.alarms = []
        await cluster.until(box.received(2), RESOLVED_AFTER_S + 3 * CHECK_S)
        assert "resolved" in box.sent[1][1]

    play(scenario, cell_poll_s=CHECK_S)


def test_burst_of_alerts_is_batched_into_few_messages() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        cluster.start(alerts=box.watch)
        box.facts.alarms = [("bbs-1", FULL)]
        await cluster.until(box.received(1), 2 * CHECK_S)
        for number in range(50):
            box.facts.alarms.append((f"bbs-{number + 2}", FULL))
        await cluster.stays(box.received(1), BATCH_INTERVAL_S - 2 * CHECK_S)
        await cluster.until(box.received(2), 3 * CHECK_S)
        assert box.sent[1][1].endswith("(and 49 more)")
        assert box.sent[1][2].count("since") == 50

    play(scenario, cell_poll_s=CHECK_S)


@pytest.mark.integration
def test_only_the_unreachable_address_is_retried() -> None:
    box = Mailbox("ann", "bob")

    async def scenario(cluster: Cluster) -> None:
        box.unreachable = {"bob"}
        box.facts.alarms = [("bbs-1", FULL)]
        cluster.start(alerts=box.watch)
        await cluster.stays(lambda: len(box.sent) <= 1, 3600)
        assert [address for address, *_ in box.sent] == ["ann"]
        assert 6 < box.tries < 15, "less and less often"
        box.unreachable = set()
        await cluster.until(box.received(2), 1000)
        assert box.sent[1][0] == "bob"

    play(scenario, cell_poll_s=CHECK_S)


def test_alarm_of_an_unresponsive_member_is_not_resolved() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        box.facts.alarms = [("bbs-1", FULL)]
        cluster.start(alerts=box.watch)
        await cluster.until(box.received(1), 5)
        box.is_cut_off = True
        await cluster.stays(box.received(1), 300)
        box.is_cut_off, box.facts.alarms, box.facts.silent_members = False, [], {"bbs-1"}
        await cluster.until(box.received(2), 5 * CHECK_S)
        assert box.sent[1][1].startswith("prod: BBS member bbs-1 is not responding")
        await cluster.stays(box.received(2), 300)  # its disk may still be full

    play(scenario, cell_poll_s=CHECK_S)


def test_notification_is_not_repeated_if_recording_fails() -> None:
    box = Mailbox()

    async def scenario(cluster: Cluster) -> None:
        cluster.start(alerts=box.watch)
        await cluster.until(lambda: cluster.brains["brain-1"].status().active, 5)
        cluster.bbs["brain-1"].submit_fails = Reason.UNAVAILABLE
        box.facts.alarms = [("bbs-1", FULL)]
        await cluster.until(box.received(1), 2 * CHECK_S)
        await cluster.stays(box.received(1), 300)
        cluster.bbs["brain-1"].submit_fails = None
        await cluster.until(lambda: cluster.board.lock(LOCK).alerts, 2 * CHECK_S)
        assert box.received(1)()

    play(scenario, cell_poll_s=CHECK_S)


def test_exception_in_the_sender_does_not_stop_the_brain() -> None:
    class Broken(Mailbox):
        async def send(self, address: str, title: str, text: str) -> str:
            self.tries += 1
            raise RuntimeError("nobody thought of this")

    box = Broken()

    async def scenario(cluster: Cluster) -> None:
        box.facts.alarms = [("bbs-1", FULL)]
        cluster.start(alerts=box.watch)
        await cluster.until(lambda: box.tries == 2, 5 * CHECK_S)
        assert cluster.brains["brain-1"].status().active

    play(scenario, cell_poll_s=CHECK_S)
