"""Completes the services' mounts with anonymous volumes, image volumes and `volumes_from`."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.deploy.compose.storage.image_volumes import ImageVolumeReader, ImageVolumes
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.definitions.image_volumes import enclosing_volume
from diegod.models.validation.mount_rules import clean_path
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ComposeVolume
from diegod.specs.compose.storage.anonymous_volumes import (
    anonymous_name,
    anonymous_paths,
    attach_volumes,
    keeps_anonymous_volumes,
    named_volume_above,
)
from diegod.specs.compose.storage.named_volumes import volume_mount
from diegod.specs.compose.storage.volumes_from import copy_mounts
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def complete_mounts(
    client: "Client", project: ComposeProject, reader: ImageVolumeReader, prefix: str
) -> None:
    """Change each `service.definition`. Stores nothing."""
    await _Completion(client, project, reader, prefix).complete()


@dataclass
class _Completion:
    client: "Client"
    project: ComposeProject
    reader: ImageVolumeReader
    prefix: str
    _stored: dict[str, LrpDefinition] = field(default_factory=dict)  # by service
    _unread: list[str] = field(default_factory=list)  # services whose images a dry run skipped

    async def complete(self) -> None:
        services = {each.name: each for each in self.project.services}
        named = {each.service for s in services.values() for each in s.mounts.volumes_from}
        for name in sorted({*services, *named}):
            lrp = LrpDefinition(
                process_guid=self.prefix + valid_name(name), domain=self.project.name
            )
            found = await stored_lrp(self.client, lrp)
            if found and found.desired_lrp.domain == lrp.domain and not found.desired_lrp.removing:
                self._stored[name] = found.desired_lrp.definition
        await self._keep_replaced_volumes()
        images = await asyncio.gather(*map(self._read, services.values()))
        waiting = dict(zip(services, images, strict=True))
        while waiting:
            await self._complete(next(iter(waiting)), services, waiting)
        if self._unread:
            self.reader.caller.note(
                "a dry run pulls no images, so the plan omits the volumes for each VOLUME in the "
                f"images of {', '.join(self._unread)}"
            )

    async def _read(self, service: ComposeService) -> ImageVolumes:
        if not keeps_anonymous_volumes(service):
            return ImageVolumes()
        return await self.reader.read(service, self._stored.get(service.name))

    async def _complete(
        self, name: str, services: Mapping[str, ComposeService], waiting: dict[str, ImageVolumes]
    ) -> None:
        """Complete a service's mounts, after those of the services in its `volumes_from`."""
        service, image = services[name], waiting.pop(name)
        for entry in reversed(service.mounts.volumes_from):  # the last entry for a path wins
            if entry.service in waiting:
                await self._complete(entry.service, services, waiting)
            other = services.get(entry.service)
            source = other.definition if other else self._stored.get(entry.service)
            if source is None:
                why = f"service {entry.service} is not deployed: deploy it too"
                path = f"{service.path}.{entry.path}"
                service.log.add(entry.part.place, path, Conversion.REFUSED, why)
            else:
                copy_mounts(service, entry, source.volume_mounts)
        stored = self._stored.get(name)
        before = anonymous_paths(stored, service.definition, self.prefix) if stored else []
        paths = before
        if image.is_known:
            paths = [each for each in image.paths if await self._needs_own_volume(service, each)]
        attach_volumes(service, paths, self.prefix)
        if not image.is_known:
            self._report_unknown(service, image)
        self._report_detached(service, before)

    async def _needs_own_volume(self, service: ComposeService, path: str) -> bool:
        """Whether an image's `VOLUME` needs its own volume.

        Below a named volume it needs none, unless that would hide or lose data.
        """
        outer = named_volume_above(service, path)
        if not outer:
            return True
        own = anonymous_name(service.definition, path, self.prefix)
        stored = self._stored.get(service.name)
        volumes = {each.volume.name: each.volume for each in await self.client.volumes.list()}
        if own in volumes and not volumes[own].removing:
            why = f"{path} is not stored in volume {outer} but in {own}, because that volume exists"
            service.changed(service.fields, "volumes", why)
            return True
        if stored and not stored.resolve_to_self:
            return True  # the data is in a container of release 0.2: see `running_data`
        is_used = outer in volumes and any(each.cell_id for each in volumes[outer].folders)
        if not (stored and enclosing_volume(stored.volume_mounts, path) and is_used):
            why = f"the image's VOLUME {path} is stored in volume {outer}, not in an anonymous one"
            service.changed(service.fields, "volumes", why)
        return False

    def _report_unknown(self, service: ComposeService, image: ImageVolumes) -> None:
        stored = self._stored.get(service.name)
        keeps_image = self.reader.keeps_image(service, stored)
        if image.problem and keeps_image:
            why = f"the image cannot be read, so the service keeps its volumes: {image.problem}"
            service.changed(service.fields, "image", why)
        elif image.problem:
            why = (
                f"the image cannot be pulled: {image.problem}. If the service starts later, data "
                "in a VOLUME of the image is deleted with the container"
            )
            service.changed(service.fields, "image", why, breaking=True)
        elif not (keeps_image and stored and stored.resolve_to_self):
            self._unread.append(service.name)

    def _report_detached(self, service: ComposeService, before: Sequence[str]) -> None:
        for path in before:
            name = anonymous_name(service.definition, path, self.prefix)
            if name not in service.volumes:
                why = f"volume {name} is no longer mounted at {path}, and keeps its data"
                service.changed(service.fields, "volumes", why)

    async def _keep_replaced_volumes(self) -> None:
        """Retain the ordinary volumes of an earlier release, which ignored `driver_opts`."""
        services = [each for each in self.project.services if each.mounts.replaced]
        statuses = await self.client.volumes.list() if services else ()
        used = {
            each.volume.name
            for each in statuses
            if each.volume.domain == self.project.name and each.volume.folders
        }
        for service in services:
            for entry, name in service.mounts.replaced:
                if name not in used or name in service.volumes:
                    continue
                mounts, target = service.definition.volume_mounts, clean_path(entry.target)
                mount = next((each for each in mounts if clean_path(each.path) == target), None)
                (mount or mounts.add()).CopyFrom(volume_mount(entry, name))
                service.use_volume(ComposeVolume(name, entry.part.place))
                why = (
                    f"`driver_opts` are ignored, because volume {name} already has data: give the "
                    "volume another `name` to apply them"
                )
                service.changed(entry.part, entry.path, why)
