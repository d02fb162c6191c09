"""Renews a running role's certificate through the cluster before it expires.

Renewal starts at a random point in the certificate's lifetime, so machines that joined together do
not all renew at once. If the cluster does not have the CA's key, the role retries periodically, and
`process.certificates` raises an alarm a week before the expiry.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import structlog

from diegod.models.errors import DomainError, Reason
from diegod.process.endpoints import keep_endpoints
from diegod.process.statuses import StartError
from diegod.rpc.client import ClusterClient
from diegod.rpc.revocation import CallerRules
from diegod.security.certificate import (
    CLOCK_SKEW_S,
    alternative_names,
    hosts_of,
    parse_certificate,
)
from diegod.security.credentials import Identity, IdentitySource
from diegod.security.errors import SecurityError
from diegod.security.request import new_request
from diegod.v1.machine_pb2 import RenewCertificateReply, RenewCertificateRequest
from diegod.world import Clock, Ids

_log = structlog.get_logger("tls")

_RENEW = "diegod.v1.MachineService/RenewCertificate"
_EARLIEST, _LATEST = 0.5, 0.8
#: The longest time between two looks: files may be replaced by hand, and clocks be set.
_LOOK_S = 5.0
_AGAIN_S_MAX = 3600.0
#: Of the life that is left, what is waited after a failure.
_AGAIN = 0.1
_AGAIN_S_MIN = 1.0


def renewal_s(identity: Identity, share: float) -> float:
    """When it is due, in wall time: at this share of its life."""
    begin_s = min(identity.not_before_s + CLOCK_SKEW_S, identity.not_after_s)
    return begin_s + share * (identity.not_after_s - begin_s)


@asynccontextmanager
async def kept_in_touch(keeping: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    """Around what a role does: `keeping` is `keep_in_touch`. Ends the role by StartError when its
    machine was put out of the cluster."""
    role, removed = asyncio.current_task(), list[StartError]()
    assert role is not None

    async def keep() -> None:
        try:
            await keeping
        except StartError as error:
            removed.append(error)
            role.cancel()

    kept = asyncio.create_task(keep())
    try:
        yield
    except asyncio.CancelledError:
        if not removed:
            raise
        role.uncancel()
        raise removed[0] from None
    finally:
        kept.cancel()


async def keep_in_touch(
    source: IdentitySource,
    cluster: ClusterClient,
    clock: Clock,
    ids: Ids,
    data: Path,
    caller_rules: CallerRules | None = None,
) -> None:
    """A certificate that has not ended, and where the members are. For ever."""
    await asyncio.gather(
        keep_certificate(source, cluster, clock, ids), keep_endpoints(cluster, data, caller_rules)
    )


async def keep_certificate(
    source: IdentitySource, cluster: ClusterClient, clock: Clock, ids: Ids
) -> None:
    """For ever."""
    renewed = source.latest()
    due_s = renewal_s(renewed, ids.uniform(_EARLIEST, _LATEST))
    while True:
        await asyncio.sleep(min(max(due_s - clock.wall(), 0.0), _LOOK_S))
        latest = source.latest()
        if latest is not renewed:
            renewed = latest
            due_s = renewal_s(latest, ids.uniform(_EARLIEST, _LATEST))
        if clock.wall() < due_s:
            continue
        if not await _renew(source, cluster):
            left_s = max(latest.not_after_s - clock.wall(), 0.0)
            due_s = clock.wall() + min(max(_AGAIN * left_s, _AGAIN_S_MIN), _AGAIN_S_MAX)


async def _renew(source: IdentitySource, cluster: ClusterClient) -> bool:
    """Whether there is another certificate now."""
    old = source.current
    hosts = hosts_of(alternative_names(parse_certificate(old.certificate_pem)))
    key_pem, csr = new_request(old.principal.role, old.principal.id, hosts)
    try:
        reply: RenewCertificateReply = await cluster.call(_RENEW, RenewCertificateRequest(csr=csr))
        source.replace(reply.certificate, key_pem, reply.authority)
    except DomainError as error:
        if error.reason is not Reason.INVALID_STATE_TRANSITION:  # the CA's key is elsewhere
            _log.warning("certificate.renew_failed", why=error.message)
        return False
    except SecurityError as error:
        _log.error("certificate.renew_failed", why=error.message)
        return False
    if source.current is old:
        return False
    _log.info("certificate.renewed", ends_in_s=math.floor(source.current.not_after_s))
    return True
