"""Filters replies for users who are limited to some domains.

The filter is an allow-list. For records of other domains, and for records of the cluster itself,
only the fields listed here are sent, so a new field is hidden until it is added here. A reply type
that is not in `_ENVELOPES` is about the user's own domain, or contains only counts and general
facts about the cluster.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any

from google.protobuf.message import Message

from diegod.config.cluster_keys import is_file_key
from diegod.models.cluster.alarms import (
    DATABASE_ALERT,
    DEPLOYMENT_ALERT,
    FAILED_OVER_ALERT,
    alarm_text,
)
from diegod.models.definitions.image_owners import visible_names
from diegod.models.definitions.image_reference import registry_image
from diegod.models.settings.keys import BASE_IMAGE, DASHBOARD_HOST
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.auth.own_hostnames import hide_ingress
from diegod.raftbbs.store.state import StateView
from diegod.v1 import (
    app_pb2,
    cell_pb2,
    cluster_pb2,
    database_pb2,
    domain_pb2,
    event_pb2,
    image_pb2,
    imported_image_pb2,
    ingress_pb2,
    lrp_pb2,
    secret_pb2,
    setting_pb2,
    task_pb2,
    volume_pb2,
)
from diegod.v1 import record_pb2 as r
from diegod.v1.definition_pb2 import HttpRoute, Routes, UpdatePolicy


def _fields(names: str) -> frozenset[str]:
    return frozenset(names.split())


#: Message -> its visible fields. A visible field whose message type is not listed is sent
#: unfiltered.
VISIBLE: Mapping[type[Message], frozenset[str]] = {
    r.Task: _fields(
        "task_guid domain state needs placed_cell_id attempt placed_at cell_id created_at "
        "started_at completed_at since failed failure outcome_unknown exit_status_known "
        "exit_status placement_obstacle schedule_name slot name provenance app array element"
    ),
    r.ArrayStatus: _fields(
        "size max_running created waiting active succeeded failed cancelled unknown removing"
    ),
    r.ArrayElement: _fields("array_guid index position"),
    r.TaskSchedule: _fields(
        "name domain cron time_zone paused created_at last_slot last_task_guid last_task_guids "
        "fired skipped missed last_outcome provenance"
    ),
    r.DesiredLrp: _fields(
        "process_guid domain instances definition_revision needs created_at counts mode rollout "
        "update version stopped removing ports virtual_address routes name provenance waiting app "
        "automatic_hostname"
    ),
    r.ActualLrp: _fields(
        "process_guid index domain instance_guid state presence definition_revision needs "
        "placed_cell_id placed_at cell_id last_cell_id net_info routable zone crash_count since "
        "stopping placement_obstacle finished health provenance"
    ),
    r.Volume: _fields(
        "name domain size_mb cell_id folders removing created_at driver shared provenance origin "
        "replicas max_loss_ms"
    ),
    r.Domain: _fields(
        "domain ttl_s fresh_until hostnames isolated confined open_since_upgrade maintenance "
        "provenance"
    ),
    r.RouteMaintenance: _fields("hostname path since"),
    r.App: _fields("name domain current_release created_at expires_at removing provenance"),
    r.Setting: _fields("key domain cell_id provenance"),
    secret_pb2.Secret: _fields("name domain version since"),
    r.PlacementNeeds: _fields("resources host_ports published_ports priority"),
    Routes: _fields("http tcp"),
    HttpRoute: _fields("hostname path port protocol"),
    UpdatePolicy: _fields("allow_standbys"),
    r.WaitingVersion: _fields("since"),
    r.Rollout: _fields("state began_at finished_at"),
    r.VolumeFolder: _fields("index cell_id since lost moving_to used_mb replication"),
    r.VolumeReplication: _fields("active replicas quiescing failover"),
    r.VolumeReplica: _fields("cell_id state"),
    r.VolumeFailover: _fields("since"),
    r.Provenance: _fields("revision by"),
    r.Change: _fields(
        "revision at verb by left_cell_id task desired_lrp actual_lrp domain task_schedule volume "
        "setting app"
    ),
    domain_pb2.DomainStatus: _fields("domain fresh lrps tasks isolated"),
    volume_pb2.VolumeStatus: _fields("volume lrps tasks absent_cells missing_cells"),
    # The records of the cluster itself.
    r.Cell: _fields(
        "cell_id zone state incarnation address capacity rootfs_providers placement_tags "
        "optional_placement_tags backend isolation since provenance unhealthy_reason cordoned "
        "drain loss_accepted notices leaving pulls host_folders volume_drivers os os_version arch "
        "short_of_disk features rootfs_paths exec_rootfs_providers exec_domains "
        "blocked_by_isolation allowed_capabilities machine_id unlimited_rootfs_providers backends"
    ),
    r.NetworkNode: _fields(
        "cell_id host subnets first_host_port last_host_port cell_port vxlan_port "
        "vxlan_over_public mesh cannot_isolate removed_at provenance"
    ),
    r.Lock: _fields("name owner token provenance brain alerts"),
    r.Alert: _fields("name about since ended_at"),
}

#: Replies that may have records of any domain -> the fields that hold them.
_ENVELOPES: Mapping[type[Message], tuple[str, ...]] = {
    task_pb2.ListTasksReply: ("tasks",),
    task_pb2.ListSchedulesReply: ("schedules",),
    lrp_pb2.ListLrpsReply: ("desired_lrps",),
    lrp_pb2.ListInstancesReply: ("actual_lrps",),
    domain_pb2.ListDomainsReply: ("domains",),
    volume_pb2.ListVolumesReply: ("volumes",),
    secret_pb2.ListSecretsReply: ("secrets",),
    setting_pb2.ListSettingsReply: ("settings",),
    app_pb2.ListAppsReply: ("apps",),
    event_pb2.WatchReply: ("rows", "changes"),
    cell_pb2.ListCellsReply: ("cells",),
    cell_pb2.GetCellReply: ("cell",),
    cluster_pb2.GetNetworkReply: (),
    cluster_pb2.GetStatusReply: (),
    cluster_pb2.GetBbsStatusReply: (),
    database_pb2.ListDatabasesReply: (),
    ingress_pb2.GetIngressReply: (),
    imported_image_pb2.ListImportedImagesReply: (),
    imported_image_pb2.KeepImageReply: (),
    image_pb2.ListCachedImagesReply: (),
    image_pb2.RemoveCachedImagesReply: (),
}
#: The reply types that this module filters.
FILTERED = frozenset(_ENVELOPES)


def hide(reply: Any, domains: Collection[str], state: StateView) -> None:
    """Remove from a reply, in place, what a user of these domains may not see."""
    if isinstance(reply, imported_image_pb2.ListImportedImagesReply):
        _keep(reply.images, [each for each in reply.images if _keep_own_names(each, domains)])
    elif isinstance(reply, imported_image_pb2.KeepImageReply):
        _keep_own_names(reply.image, domains)
    elif isinstance(reply, image_pb2.ListCachedImagesReply):
        _hide_cached(reply.images, domains, state)
    elif isinstance(reply, image_pb2.RemoveCachedImagesReply):
        _hide_cached(reply.removed, domains, state)
        _hide_cached(reply.in_use, domains, state)
    elif isinstance(reply, database_pb2.ListDatabasesReply):
        _keep(reply.databases, [each for each in reply.databases if each.domain in domains])
    elif isinstance(reply, volume_pb2.ListVolumesReply):
        _keep(reply.deleted, [each for each in reply.deleted if each.volume.domain in domains])
    elif isinstance(reply, cluster_pb2.GetNetworkReply):
        _hide_network(reply, domains)
    elif isinstance(reply, cluster_pb2.GetStatusReply):
        _hide_alarms(reply.bbs, domains)
    elif isinstance(reply, cluster_pb2.GetBbsStatusReply):
        _hide_alarms(reply, domains)
    elif isinstance(reply, ingress_pb2.GetIngressReply):
        hide_ingress(reply, domains, state)
    for field in _ENVELOPES.get(type(reply), ()):
        for record in _messages(reply, field):
            _hide_record(record, domains, state)


def hide_rows(reply: Any, is_foreign: Callable[[Any], bool]) -> None:
    """Reduce the selected rows of a list or a watch to what another domain sees of them."""
    for field in _ENVELOPES.get(type(reply), ()):
        for record in _messages(reply, field):
            if is_foreign(_row_of(record)):
                _cut(record)


def _hide_alarms(reply: cluster_pb2.GetBbsStatusReply, domains: Collection[str]) -> None:
    visible = {"", *domains}
    hidden = {alarm_text(each) for each in reply.known_alarms if each.domain not in visible}
    reply.alarms[:] = [each for each in reply.alarms if each not in hidden]
    _keep(reply.known_alarms, [each for each in reply.known_alarms if each.domain in visible])


def _is_visible_alert(alert: r.Alert, domains: Collection[str]) -> bool:
    is_private = alert.name in (DATABASE_ALERT, DEPLOYMENT_ALERT, FAILED_OVER_ALERT)
    return not is_private or alert.about.rpartition("/")[0] in domains


def _hide_network(reply: cluster_pb2.GetNetworkReply, domains: Collection[str]) -> None:
    """Filter the network status.

    Another domain's allow rules are visible only if they admit one of the user's domains.
    """
    for node in reply.nodes:
        _cut(node)
    for row in reply.policy.domains:
        if row.domain not in domains:
            _keep(
                row.allow_rules, [rule for rule in row.allow_rules if rule.from_domain in domains]
            )


def _hide_record(record: Any, domains: Collection[str], state: StateView) -> None:
    row = _row_of(record)
    if isinstance(row, r.Setting) and row.key.startswith(BASE_IMAGE):
        return  # the builds of every domain use these images
    if isinstance(row, r.Setting) and (is_file_key(row.key) or row.key == DASHBOARD_HOST):
        return  # it belongs to no domain, and the handler has redacted credentials
    if isinstance(row, r.Cell):
        _keep(row.pulls, [each for each in row.pulls if _is_own_pull(each, domains, state)])
    if isinstance(row, r.Lock):
        _keep(row.alerts, [each for each in row.alerts if _is_visible_alert(each, domains)])
    if isinstance(row, r.Cell | r.Lock | r.NetworkNode):
        _cut(row)
    elif row is None or (row.domain or DEFAULT_DOMAIN) not in domains:
        _cut(record)


def _row_of(record: Any) -> Any:
    """Return the row that determines a record's domain, or None for a change of an unknown kind."""
    match record:
        case r.Change():
            kind = record.WhichOneof("row")
            return getattr(record, kind) if kind else None
        case domain_pb2.DomainStatus():
            return record.domain
        case volume_pb2.VolumeStatus():
            return record.volume
        case cell_pb2.CellStatus():
            return record.cell
    return record


def _cut(message: Message) -> None:
    visible = VISIBLE[type(message)]
    message.DiscardUnknownFields()  # a member of a later release may have written them
    for field, _ in message.ListFields():
        if field.name not in visible:
            message.ClearField(field.name)
        elif field.message_type is not None:
            for inner in _messages(message, field.name):
                if type(inner) in VISIBLE:
                    _cut(inner)


def _messages(message: Message, name: str) -> list[Any]:
    value = getattr(message, name)
    return [value] if isinstance(value, Message) else list(value)


def _keep(repeated: Any, kept: list[Any]) -> None:
    if len(kept) != len(repeated):
        copies = [type(each).FromString(each.SerializeToString()) for each in kept]
        del repeated[:]
        repeated.extend(copies)


def _keep_own_names(image: imported_image_pb2.ImportedImage, domains: Collection[str]) -> bool:
    """Remove other domains' names from an image, and return whether it is still visible.

    Other images must be omitted, because a digest is enough to run an image.
    """
    image.names[:] = visible_names(image, domains)
    _keep(image.owners, [each for each in image.owners if each.name in image.names])
    return bool(image.names) or (image.layer_domain or image.built_domain) in domains


def _hide_cached(images: Any, domains: Collection[str], state: StateView) -> None:
    """Remove the cached images that these domains may not see.

    Registry images stay visible, because the cache and the logins are cluster-wide.
    """

    def may_see(image: image_pb2.CachedImage) -> bool:
        if image.is_imported and state.imported_image(image.digest) is None:
            return False  # the image has no name any more, and so no owners
        return _may_see(image.digest, image.image, domains, state)

    _keep(images, [*filter(may_see, images)])


def _is_own_pull(pull: r.ImagePull, domains: Collection[str], state: StateView) -> bool:
    if row := state.task(pull.work_guid) or state.actual_lrp(pull.work_guid):
        return row.domain in domains
    image = registry_image(pull.image)
    return image is not None and _may_see(image.digest, pull.image, domains, state)


def _may_see(digest: str, rootfs: str, domains: Collection[str], state: StateView) -> bool:
    named = registry_image(rootfs)
    imported = state.imported_image(digest) or state.imported_image(named.digest if named else "")
    if imported is None:
        return named is not None or not rootfs  # hide host paths
    return bool(visible_names(imported, domains)) or imported.built_domain in domains
