"""Converts the rows of the BBS to the much smaller rows of the service feed. Pure."""

from diegod.internal.v1.ring_pb2 import (
    NetworkPeer,
    Service,
    ServiceInstance,
    TaskAddress,
    WatchServicesReply,
)
from diegod.models.lifecycle.instance_counts import wants_no_instances
from diegod.models.lifecycle.instance_health import passes_status_check
from diegod.models.lifecycle.retirement import starts_first
from diegod.models.network.traffic_split import split_of
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, NetworkNode, Rollout, Task

ROWS_PER_REPLY = 2000


def add_proxy_rows(reply: WatchServicesReply, change: Change) -> None:
    """Add a change in the form that routers receive.

    They receive only services with ports, and running instances.
    """
    is_removed = change.verb == Change.REMOVED
    if change.HasField("desired_lrp"):
        desired = change.desired_lrp
        if not desired.virtual_address:
            return
        if desired.ports and not is_removed:
            service = _service(desired)
            service.is_stopped = wants_no_instances(desired)
            is_updating = desired.rollout.state == Rollout.ROLLING and desired.version > 1
            service.is_restarting = is_updating and not starts_first(desired)
            if desired.HasField("routes"):
                service.routes.CopyFrom(desired.routes)
            if (split := split_of(desired)) is not None:
                service.split.CopyFrom(split)
            reply.services.append(service)
        elif change.verb != Change.CREATED:  # an update may have removed its ports
            reply.services.add(process_guid=desired.process_guid)
    elif change.HasField("actual_lrp"):
        actual = change.actual_lrp
        if is_removed:
            reply.instances.add(instance_guid=actual.instance_guid)
        elif actual.state == ActualLrp.CRASHED:
            guid, service_guid = actual.instance_guid, actual.process_guid
            reply.instances.add(instance_guid=guid, process_guid=service_guid, has_crashed=True)
        elif actual.state == ActualLrp.RUNNING and actual.net_info.ports:
            instance = _instance(actual)
            instance.definition_revision = actual.definition_revision
            instance.stopping = actual.stopping and not actual.unhealthy_reason
            reply.instances.append(instance)
    elif change.HasField("domain"):
        row = change.domain
        if row.maintenance or row.confined or change.verb == Change.CHANGED:  # it may be off now
            reply.maintenance.add(domain=row.domain, routes=row.maintenance, confined=row.confined)


def network_service(row: DesiredLrp) -> Service | None:
    """Return the service as the cluster network needs it, or None if it has no virtual IP."""
    if not row.virtual_address:
        return None
    service = _service(row)
    service.name, service.dns_mode = row.name, row.dns_mode
    service.aliases.extend(row.aliases)
    service.networks.extend(row.networks)
    return service


def network_instance(row: ActualLrp) -> ServiceInstance | None:
    """Return the instance as the cluster network needs it, or None if it has no process."""
    if row.state not in (ActualLrp.CLAIMED, ActualLrp.RUNNING) or not row.HasField("net_info"):
        return None
    instance = _instance(row)
    if row.state == ActualLrp.CLAIMED:
        instance.state = ServiceInstance.STARTING
    instance.cell_id = row.cell_id
    instance.stopping, instance.ready_revision = row.stopping, row.ready_revision
    return instance


def task_address(row: Task) -> TaskAddress | None:
    if row.state != Task.RUNNING or not row.container_address:
        return None
    return TaskAddress(
        task_guid=row.task_guid,
        container_address=row.container_address,
        domain=row.domain,
        networks=row.networks,
        cell_id=row.cell_id,
    )


def network_peer(node: NetworkNode, is_present: bool) -> NetworkPeer | None:
    if node.HasField("removed_at"):
        return None
    peer = NetworkPeer(cell_id=node.cell_id, node=node, missing=not is_present)
    peer.node.ClearField("host_networks")
    peer.node.ClearField("provenance")
    return peer


def _service(row: DesiredLrp) -> Service:
    return Service(
        process_guid=row.process_guid,
        domain=row.domain,
        virtual_address=row.virtual_address,
        ports=row.ports,
        instances=row.instances,
        automatic_hostname=row.automatic_hostname if row.HasField("automatic_hostname") else None,
    )


def _instance(row: ActualLrp) -> ServiceInstance:
    return ServiceInstance(
        instance_guid=row.instance_guid,
        state=ServiceInstance.SERVING if row.routable else ServiceInstance.DRAINING,
        process_guid=row.process_guid,
        index=row.index,
        address=row.net_info.address,
        ports=row.net_info.ports,
        suspect=row.presence == ActualLrp.SUSPECT,
        unproven=not passes_status_check(row),
        listening=row.listening if row.HasField("listening") else None,
        container_address=row.net_info.instance_address,
    )
