"""Waits for the HTTPS certificates of a deployment, and repeats the orders that have failed."""

import asyncio
from collections.abc import Mapping, Sequence

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.urls import certificates_of, expects_certificate, has_certificate
from diegod.models.quantities import age
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate

_TIMEOUT_S = 60.0
_POLL_S = 0.5


async def after_certificate_orders(
    app: LockedApp, process_guid: str, hostnames: Sequence[str]
) -> GetIngressReply:
    """Return the state of the routers when no missing certificate is being ordered."""
    ingress = await app.client.ingress.get()
    waits_s: Mapping[str, int] = {}
    if any(each.last_error for each in ingress.certificates):
        started_s = app.lock.app.lock.since.seconds
        waits_s = await app.client.ingress.retry_certificates(process_guid, failed_before=started_s)
    retried = [each for each in _unusable(ingress, hostnames) if waits_s.get(each.name) == 0]
    deadline = app.caller.clock.monotonic() + _TIMEOUT_S
    if _is_ordering(ingress, hostnames, retried):
        app.step("Waiting for the HTTPS certificate")
    while _is_ordering(ingress, hostnames, retried) and app.caller.clock.monotonic() < deadline:
        await asyncio.sleep(_POLL_S)
        ingress = await app.client.ingress.get()
    for each in _unusable(ingress, hostnames):
        why = f" ({each.last_error})" if each.last_error else ""
        fix = "Fix the cause, and push again" if each.last_error else "See diegod route ls"
        if each.last_error and each.name.startswith("*."):
            fix = "Fix the cause, and restart the routers"
        elif wait_s := waits_s.get(each.name):
            fix = f"The CA limits failed orders, so the routers try again in {age(wait_s)}"
        app.detail(f"warning: {each.name} has no valid certificate{why}. {fix}")
    return ingress


def _unusable(ingress: GetIngressReply, hostnames: Sequence[str]) -> list[IngressCertificate]:
    lacking = (each for each in dict.fromkeys(hostnames) if not has_certificate(ingress, each))
    return [each for hostname in lacking for each in certificates_of(ingress, hostname)]


def _is_ordering(
    ingress: GetIngressReply, hostnames: Sequence[str], retried: Sequence[IngressCertificate]
) -> bool:
    """`retried` has the earlier states, which routers report until they notice the request."""
    names = {each.name for each in retried}
    return any(
        each in retried or (each.name in names and not each.last_error)
        for each in _unusable(ingress, hostnames)
    ) or any(
        expects_certificate(ingress, each) or is_spreading(ingress, each) for each in hostnames
    )


def is_spreading(ingress: GetIngressReply, hostname: str) -> bool:
    """Whether a running router has yet to load a certificate that another one has ordered."""
    found = certificates_of(ingress, hostname)
    serving = {name for each in found if each.fingerprint for name in each.router_ids}
    waiting = {name for each in found if each.state == each.PENDING for name in each.router_ids}
    reporting = {each.node_id for each in ingress.routers if each.is_reporting}
    return bool(serving and reporting & waiting - serving)
