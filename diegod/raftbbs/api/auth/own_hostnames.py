"""Limits the state of routers and certificates to the host names of a user's domains.

The filter copies the visible fields, so a new field is hidden until it is added here.
"""

from collections.abc import Collection, Iterator

from diegod.models.network.certificate_states import wildcard_for
from diegod.models.network.services import automatic_names
from diegod.raftbbs.store.state import StateView
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate, IngressRouter, RouterProblem
from diegod.v1.record_pb2 import DesiredLrp

_HIDDEN = "the details are visible only to users with access to all domains"


def hide_ingress(reply: GetIngressReply, domains: Collection[str], state: StateView) -> None:
    """Remove from a reply, in place, what a user of these domains may not see."""
    suffixes = {router.domain for router in reply.routers} - {""}
    own = {
        hostname
        for _, lrp in state.tables.desired_lrps.scan(state.transaction)
        if lrp.domain in domains
        for hostname in hostnames_of(lrp, suffixes)
    }
    covering = own | set(map(wildcard_for, own))
    visible = GetIngressReply(
        routers=(_router(each, own) for each in reply.routers),
        certificates=(
            _certificate(each, names)
            for each in reply.certificates
            if (names := [name for name in each.hostnames if name in covering])
        ),
        is_partial=reply.is_partial,
        failing_sites=(each for each in reply.failing_sites if each.domain in domains),
    )
    reply.CopyFrom(visible)


def hostnames_of(lrp: DesiredLrp, suffixes: Collection[str]) -> Iterator[str]:
    yield from (route.hostname for route in lrp.routes.http)
    for name in automatic_names(lrp.process_guid, lrp.name, lrp.domain) if lrp.ports else ():
        yield from (f"{name}.{suffix}" for suffix in suffixes)


def _router(router: IngressRouter, own: Collection[str]) -> IngressRouter:
    """Copy a router's visible fields.

    General problems are redacted, because they may name any route or file.
    """
    general = dict.fromkeys(each.part for each in router.problems if not each.hostname)
    return IngressRouter(
        node_id=router.node_id,
        is_reporting=router.is_reporting,
        reported_at=router.reported_at if router.HasField("reported_at") else None,
        version=router.version,
        features=router.features,
        unsupported_options=router.unsupported_options,
        problems=[
            *(each for each in router.problems if each.hostname in own),
            *(RouterProblem(part=part, message=_HIDDEN) for part in general),
        ],
        domain=router.domain,
        naming=router.naming,
        http_port=router.http_port,
        https_port=router.https_port,
        acme_server=router.acme_server,
    )


def _certificate(certificate: IngressCertificate, names: list[str]) -> IngressCertificate:
    """Copy a certificate's visible fields.

    The file name is hidden, because it may name another site. So is the error of a wildcard
    certificate, which comes from the DNS provider.
    """
    is_from_provider = certificate.name.startswith("*.") and bool(certificate.secret)
    visible = IngressCertificate(
        name=names[0],
        source=certificate.source,
        state=certificate.state,
        hostnames=names,
        issuer=certificate.issuer,
        fingerprint=certificate.fingerprint,
        key_type=certificate.key_type,
        last_error=certificate.last_error,
        router_ids=certificate.router_ids,
    )
    if is_from_provider and certificate.last_error:
        visible.last_error = f"the DNS-01 order failed; {_HIDDEN}"
    for field in ("not_before", "not_after", "next_attempt"):
        if certificate.HasField(field):
            getattr(visible, field).CopyFrom(getattr(certificate, field))
    return visible
