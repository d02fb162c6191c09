"""Builds a container's options (mounts, capabilities, limits) from its definition. Pure.

Options that the definition does not set have the defaults of the backend contract.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.containers.egress import reachable
from diegod.cellruntime.core.work import Definition
from diegod.cellruntime.volumes.folders import VolumeDirectory
from diegod.contracts.backend import BackendError, ContainerOptions, Device, Mount
from diegod.models.definitions import host_folders
from diegod.models.definitions.built_images import builds_image
from diegod.models.definitions.image_volumes import enclosing_volume, normal_path
from diegod.models.definitions.resource_limits import may_exceed_reservation, oom_score_adj
from diegod.models.settings.grants import BUILDER, BUILDER_CAPABILITY, PRIVILEGED, Grant, GrantKind
from diegod.models.validation.container_rules import ALL
from diegod.models.validation.host_option_rules import ALL_PERMISSIONS, device_path
from diegod.models.validation.mount_rules import DEFAULT_TMPFS_MODE, clean_path
from diegod.v1.definition_pb2 import EgressRule, TaskDefinition, VolumeMount
from diegod.v1.record_pb2 import HostFolder, HostFolderUse

_DEFAULT = ContainerOptions()


def container_options(
    definition: Definition,
    volumes: Sequence[str] = (),
    offered: Sequence[HostFolder] = (),
    given: Mapping[str, VolumeDirectory] | None = None,
    domain_egress: Sequence[EgressRule] = (),
    *,
    memory_limit_mb: int = 0,
    grants: Sequence[Grant] = (),
    host_paths: Mapping[str, Mount | None] | None = None,
) -> ContainerOptions:
    """Build the container's options.

    `volumes` are the volumes that the image declares, and `offered` are this cell's host
    directories. `given` has the volume directories and `host_paths` the opened mounts of granted
    paths, both by container path. `domain_egress` has the domain's egress rules.

    Raises BackendError if the cell does not provide something that the definition requires.
    """
    said, default = definition.container, _DEFAULT
    if not (volumes or domain_egress or _sets_any_option(definition)):
        return default
    tmpfs_mb = memory_limit_mb if may_exceed_reservation(definition) else definition.memory_mb
    mounts = tuple(_mounts(definition, offered, given or {}, tmpfs_mb, host_paths or {}))
    temporary, nested = _split_image_volumes(definition, volumes, given or {})
    mounts = tuple(replace(each, image_volumes=nested.get(each.path, ())) for each in mounts)
    ephemeral = [mount.path for mount in definition.volume_mounts if mount.ephemeral]
    taken = {clean_path(mount.path) for mount in definition.volume_mounts}
    if builds_image(definition) and given:
        path = definition.output_image.directory
        mounts = (*mounts, Mount(path, given[path].path))
        taken.add(clean_path(path))
    return ContainerOptions(
        init=said.init if said.HasField("init") else default.init,
        read_only_root=said.read_only_root,
        shm_mb=said.shm_mb if said.HasField("shm_mb") else default.shm_mb,
        ulimits=dict(said.ulimits),
        groups=tuple(said.groups),
        add_capabilities=tuple(said.add_capabilities),
        granted_capabilities=_granted_capabilities(grants, user_namespace=said.user_namespace),
        drop_capabilities=tuple(said.drop_capabilities),
        privileged=said.privileged,
        allow_new_privileges=said.allow_new_privileges,
        devices=tuple(
            Device(each.host_path, device_path(each), each.permissions or ALL_PERMISSIONS)
            for each in said.devices
        ),
        sysctls=dict(said.sysctls),
        user_namespace=said.user_namespace,
        egress=reachable(definition.egress_rules, domain_egress),
        egress_ipv6=reachable(definition.egress_rules, domain_egress, version=6) or (),
        cpu_percent=said.cpu_percent,
        swap_mb=said.swap_mb,
        hard_ulimits=dict(said.hard_ulimits),
        oom_score_adj=oom_score_adj(definition),
        standard_input=said.keep_stdin_open
        or (isinstance(definition, TaskDefinition) and definition.standard_input),
        terminal=said.tty or (isinstance(definition, TaskDefinition) and definition.terminal),
        volumes=(*(each for each in temporary if normal_path(each) not in taken), *ephemeral),
        mounts=mounts,
        discard_output=said.discard_output,
        deny_preallocation=builds_image(definition),
    )


def _split_image_volumes(
    definition: Definition, paths: Sequence[str], given: Mapping[str, VolumeDirectory]
) -> tuple[list[str], dict[str, tuple[str, ...]]]:
    """Return the paths that are below no volume, and `Mount.image_volumes` by mount path."""
    others: list[str] = []
    nested: dict[str, tuple[str, ...]] = {}
    for path in paths:
        outer = enclosing_volume(definition.volume_mounts, path)
        if outer is None:
            others.append(path)
        elif given[outer.path].is_new or not given[outer.path].is_shared:  # see `_of_volume`
            inner = normal_path(path).removeprefix(f"{clean_path(outer.path)}/")
            nested[outer.path] = (*nested.get(outer.path, ()), inner)
    return others, nested


def _granted_capabilities(grants: Sequence[Grant], *, user_namespace: bool) -> tuple[str, ...]:
    if PRIVILEGED in grants:
        return (ALL,)
    names = tuple(grant.subject for grant in grants if grant.kind is GrantKind.CAPABILITY)
    return (*names, BUILDER_CAPABILITY) if user_namespace and BUILDER in grants else names


def _sets_any_option(definition: Definition) -> bool:
    if isinstance(definition, TaskDefinition) and (
        definition.standard_input or definition.terminal or builds_image(definition)
    ):
        return True
    has_lists = definition.volume_mounts or definition.egress_rules
    return definition.HasField("container") or bool(has_lists)


def _mounts(
    definition: Definition,
    offered: Sequence[HostFolder],
    given: Mapping[str, VolumeDirectory],
    tmpfs_mb: int,
    host_paths: Mapping[str, Mount | None],
) -> Iterator[Mount]:
    for mount in definition.volume_mounts:
        if mount.ephemeral:
            continue
        if mount.HasField("tmpfs"):
            yield _in_memory(mount, tmpfs_mb)
        elif mount.path in host_paths:
            yield from filter(None, [host_paths[mount.path]])
        elif mount.HasField("host_folder"):
            yield _of_host(mount, definition.domain, offered)
        elif mount.path in given:
            yield _of_volume(mount, given[mount.path], is_app=bool(definition.app))
        else:
            raise BackendError(
                f"cannot mount volume {mount.volume}: this cell does not support volumes"
            )


def _of_volume(mount: VolumeMount, directory: VolumeDirectory, *, is_app: bool) -> Mount:
    """Build the mount of a volume.

    Cells cannot coordinate populating a shared volume after its first use.
    """
    has_own_content = mount.no_copy or mount.subpath or mount.seed_layer or mount.layer
    return Mount(
        mount.path,
        directory.path,
        mount.read_only,
        is_new=directory.is_new,
        subpath=mount.subpath,
        create_subpath=mount.create_subpath,
        no_copy=mount.no_copy,
        fill_if_empty=not (has_own_content or mount.cache or mount.image or directory.is_shared),
        chown_if_empty=is_app and bool(mount.volume) and not mount.read_only,
    )


def _in_memory(mount: VolumeMount, memory_mb: int) -> Mount:
    tmpfs = mount.tmpfs
    return Mount(
        mount.path,
        size_mb=tmpfs.size_mb or memory_mb,
        mode=int(tmpfs.mode or DEFAULT_TMPFS_MODE, 8),
        executable=tmpfs.executable,
        read_only=mount.read_only,
        uid=tmpfs.uid,
        gid=tmpfs.gid,
    )


def _of_host(mount: VolumeMount, domain: str, offered: Sequence[HostFolder]) -> Mount:
    """Build the mount of a host directory.

    The cell's settings may have changed since the workload was placed.
    """
    use = HostFolderUse(folder=mount.host_folder, written=not mount.read_only, domain=domain)
    found, why = host_folders.find(offered, use.folder), host_folders.denial_reason(offered, use)
    if found is None or why:
        raise BackendError(f"this cell {why}: check [cell.volumes.host] in its settings")
    return Mount(
        mount.path,
        Path(host_folders.path_for(found, domain)),
        read_only=mount.read_only,
        subpath=mount.subpath,
        create_subpath=mount.create_subpath,
    )
