"""Brings the next attempt of failed ACME orders forward, for example after a correction of DNS.

It changes only the time in an order's secret (`router.https.stored`). Routers poll that secret, and
record in it how early the CA's rate limit allows another attempt.
"""

from collections.abc import Callable

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.secret_rules import CERTIFICATES
from diegod.raftbbs.api.auth.own_hostnames import hostnames_of
from diegod.raftbbs.api.cluster.dashboard_settings import GetIngress
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import ingress_pb2 as api


class CertificateRetries:
    def __init__(
        self, handle: MemberHandle, get_ingress: GetIngress, wall: Callable[[], float]
    ) -> None:
        self._handle = handle
        self._get_ingress = get_ingress
        self._wall = wall

    def handlers(self) -> Handlers:
        return {"diegod.v1.IngressService/RetryCertificates": self.retry}

    async def retry(
        self, request: api.RetryCertificatesRequest, caller: Principal
    ) -> api.RetryCertificatesReply:
        ingress = await self._get_ingress(api.GetIngressRequest(), caller)
        with self._handle.state() as state:
            lrp = state.desired_lrp(request.process_guid) if request.process_guid else None
        if lrp is None:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, f'LRP "{request.process_guid}" not found')
        own = {*hostnames_of(lrp, {each.domain for each in ingress.routers} - {""})}
        reply = api.RetryCertificatesReply()
        for each in ingress.certificates:
            if each.last_error and each.secret and each.name in own:
                wait_s = await self._bring_forward(each.secret, request, caller)
                if wait_s is not None:
                    reply.wait_s[each.name] = wait_s
        return reply

    async def _bring_forward(
        self, secret: str, request: api.RetryCertificatesRequest, caller: Principal
    ) -> int | None:
        """Return the time until the attempt, or None if the order is not retried."""
        with self._handle.state() as state:
            stored = state.secret(CERTIFICATES, secret)
        if stored is None or not stored.versions:
            return None
        latest, now = stored.versions[-1], int(self._wall())
        try:
            due_s = min(int(latest.values["retry_from"]), int(latest.values["not_before"]))
            failed_s = int(latest.values["failed_at"].rpartition(b" ")[2])
        except ValueError:  # an order is in progress, or a router of release 0.5 has stored it
            return None
        if request.HasField("failed_before") and failed_s > request.failed_before.seconds:
            return None
        # Without its problem, the order is reported as pending.
        values = {"not_before": b"%d" % due_s, **({"problem": b""} if due_s <= now else {})}
        save = c.SaveSecret(
            domain=CERTIFICATES, name=secret, values=values, expected_version=latest.secret.version
        )
        command = c.Command(save_secret=save, by=str(caller), cause="HTTPS certificate retry")
        [outcome] = await self._handle.member.submit([command])
        return None if outcome.reason else max(0, due_s - now)
