"""Prepares a container's root file system, network and configuration."""

import asyncio
from dataclasses import astuple, replace
from pathlib import Path

from diegod.contracts.backend import (
    BackendError,
    ContainerSpec,
    NetworkMode,
)
from diegod.oci import (
    bundle,
    config_file,
    devices,
    etc,
    host_programs,
    private,
    rootfs,
    safe_paths,
    userns,
    volumes,
)
from diegod.oci.network import network_modes
from diegod.oci.network.network_modes import Attachment
from diegod.oci.record import Record, bundle_of
from diegod.oci.state import OciState
from diegod.rootfs.identity import identify


class OciPreparation(OciState):
    async def prepare(self, spec: ContainerSpec) -> None:
        if spec.owner != self._owner:
            raise BackendError(f"container {spec.handle} belongs to another cell")
        known = self._records.load(spec.handle)
        if known is not None and (known.start_called or known.process(self._ready.boot_id)):
            return  # already created; if it has no process yet, or after a reboot, prepare it again
        if spec.rootfs == host_programs.RESTIC:
            await asyncio.to_thread(host_programs.make_restic_rootfs, self._settings.preloaded)
        lower = rootfs.find_lower(spec.rootfs, self._settings.preloaded)
        is_new = self._records.register(spec.handle, spec.directory)
        ids = self._ids(spec)
        if spec.options.network_mode is not NetworkMode.BRIDGE:
            attachment = await asyncio.to_thread(self._attach_without_bridge, spec, ids)
            await asyncio.to_thread(self._build_bundle, spec, lower, attachment, ids)
            self._records.save(self._first_record(spec, attachment.address))
            return
        if isinstance(ids, userns.OwnIds):
            slot = await self._network.slots.acquire_own(spec.handle, ids.enter_new)
        else:
            slot = await self._network.slots.acquire(spec.handle, is_new=is_new)
        await asyncio.to_thread(self._build_bundle, spec, lower, self._attachment(spec, slot), ids)
        address = self._network.slots.address(slot)
        if spec.options.egress is not None:
            await self._network.firewall.limit(
                address, spec.options.egress, spec.options.egress_ipv6
            )
        if spec.ports:
            await self._network.firewall.map_ports(address, spec.ports)
        if spec.options.published_ports:
            await self._network.firewall.publish(address, spec.options.published_ports)
        self._records.save(self._first_record(spec, address))

    def _attach_without_bridge(self, spec: ContainerSpec, ids: userns.IdMapping) -> Attachment:
        """Return the attachment for the network modes host, none and shared. This call blocks."""
        mode, owner = spec.options.network_mode, spec.options.network_owner
        if isinstance(ids, userns.OwnIds):
            raise BackendError(f"user_namespace cannot be used with network_mode {mode.name}")
        if mode is NetworkMode.HOST:
            return network_modes.on_host(spec, self._network.gateway)
        if mode is NetworkMode.NONE:
            return network_modes.without_network(spec, self._network.gateway)
        record, directory = self._records.load(owner), self._records.directory(owner)
        if record is None or directory is None:
            raise BackendError("the container whose network it shares does not exist")
        if record.network_owner:  # it is a guest itself, and has none of the name files
            options = replace(spec.options, network_owner=record.network_owner)
            return self._attach_without_bridge(replace(spec, options=options), ids)
        process, root = record.process(self._ready.boot_id), rootfs.rootfs_of(bundle_of(directory))
        return network_modes.join(self._names.joined_network(spec.handle), process, root)

    def _ids(self, spec: ContainerSpec) -> userns.IdMapping:
        if not spec.options.user_namespace:
            return userns.HostIds()
        return userns.OwnIds(self._names.own_ids(spec.handle), self._state_dir / "owners")

    def _build_bundle(
        self, spec: ContainerSpec, lower: Path, network: Attachment, ids: userns.IdMapping
    ) -> None:
        """Set up the root file system and write config.json. This call blocks on disk I/O."""
        ready, bundle_dir = self._ready, bundle_of(spec.directory)
        bundle_dir.mkdir(mode=0o700, exist_ok=True)
        spec = network_modes.with_hostname(spec, network)
        root = ids.mount_rootfs(lower, bundle_dir, network.etc)
        volumes.attach(bundle_dir, root, spec.options.volumes, spec.options.mounts, ids, spec.user)
        passwd, group = (safe_paths.read_text(root, name) for name in ("etc/passwd", "etc/group"))
        identity = identify(spec.user, passwd, group, spec.options.groups)
        cgroup = self._names.container_cgroup(spec.handle)
        secrets = private.write_secrets(
            self._names.private(spec.handle),
            bundle_dir,
            spec,
            lambda who: ids.to_host(identify(who, passwd, group)),
        )
        ids.to_host(identity)  # raises if the user namespace cannot map this user
        place = ids.place(
            bundle.Place(root, network.namespace, cgroup, secrets, name_files=network.bound_files)
        )
        place = replace(place, devices=devices.find_nodes(spec.options))
        config = bundle.config(spec, identity, place, ready.host)
        self.configure(spec, config)
        config_file.write(bundle_dir, config)

    def _attachment(self, spec: ContainerSpec, slot: int) -> Attachment:
        address, gateway = self._network.slots.address(slot), self._network.gateway
        files = {
            "hosts": etc.hosts(address, spec.hostname, gateway, spec.extra_hosts),
            "hostname": f"{spec.hostname}\n",
            "resolv.conf": self._ready.resolv_conf,
        }
        return Attachment(spec.hostname, files, address, self._network.slots.namespace(slot))

    def _first_record(self, spec: ContainerSpec, address: str) -> Record:
        return Record(
            spec.handle,
            spec.rootfs,
            self._ready.boot_id,
            address,
            {str(port.host_port): port.container_port for port in spec.ports},
            egress=spec.options.egress,
            egress_ipv6=spec.options.egress_ipv6
            if self._network.bridge_network().has_ipv6
            else None,
            published=[astuple(each) for each in spec.options.published_ports],
            network_owner=spec.options.network_owner,
        )
