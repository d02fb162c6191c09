"""The steps that deploy a Compose project, in their order: prepare, check, store, wait.

Nothing is stored before the project has passed every check. Does not belong here: the code of a
single step, which gets a module next to this one.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.checks.grants import grants_to_add
from diegod.deploy.compose.cluster_limits import adapt_to_cluster
from diegod.deploy.compose.compatibility.former_tasks import adopt_former_tasks
from diegod.deploy.compose.compatibility.newer_options import remove_unsupported_options
from diegod.deploy.compose.deployed import deployed_project
from diegod.deploy.compose.differences import DifferenceReporter
from diegod.deploy.compose.image_versions import choose_images, earlier_builds
from diegod.deploy.compose.name_prefix import chosen_prefix
from diegod.deploy.compose.networking.exposed_ports import (
    ask_images,
    keep_exposed,
    with_image_ports,
)
from diegod.deploy.compose.networking.kept_routes import keep_routes, taken_routes
from diegod.deploy.compose.networking.localhost_group import pin_localhost_group
from diegod.deploy.compose.networking.network_owners import absent_network_owners
from diegod.deploy.compose.networking.network_steps import complete_network
from diegod.deploy.compose.networking.port_conflicts import port_conflicts
from diegod.deploy.compose.networking.private_ports import close_unpublished_ports, closing_notes
from diegod.deploy.compose.networking.scoped_names import drop_unsupported_names
from diegod.deploy.compose.networking.shared_networks import join_networks
from diegod.deploy.compose.prefetching import completion_reads, planning_reads
from diegod.deploy.compose.prerequisites import Prerequisites
from diegod.deploy.compose.project_parts import build_images, import_images, orphans, set_secrets
from diegod.deploy.compose.published_images import prefer_published
from diegod.deploy.compose.settled_services import settled_guids
from diegod.deploy.compose.start_order import DeploymentOrder, plan_order
from diegod.deploy.compose.storage.container_files import restart_notes
from diegod.deploy.compose.storage.host_mounts import adapt_host_mounts
from diegod.deploy.compose.storage.image_volumes import ImageVolumeReader
from diegod.deploy.compose.storage.local_files import (
    PackedLayers,
    prepare_local_files,
    upload_layers,
)
from diegod.deploy.compose.storage.moved_project import mark_directory
from diegod.deploy.compose.storage.running_data import keep_running_data
from diegod.deploy.compose.storage.service_mounts import complete_mounts
from diegod.deploy.compose.storage.unapplied_files import report_unapplied
from diegod.deploy.compose.storage.volume_steps import create_volumes, plan_volumes
from diegod.deploy.compose.unchanged_services import start_unchanged
from diegod.deploy.documents.apply import store_documents
from diegod.deploy.documents.bindings import add_bindings
from diegod.deploy.documents.kinds import ordered, plans_of
from diegod.deploy.documents.plan_texts import plan_lines
from diegod.deploy.documents.volumes import store_volume
from diegod.deploy.events import DeployEvent, DocumentStored
from diegod.deploy.images.builders import BuiltImage
from diegod.deploy.waiting.addresses import report_urls, url_reads
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import Document, ref_of
from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ComposeVolume, ImageBuild
from diegod.specs.compose.valid_names import valid_name
from diegod.specs.plan import Action, Plan
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class DeployOptions:
    command: str  # the cause in the audit log
    strict: bool
    prefix: str | None = None  # of LRP and task names. None: the one that the project has
    remove_orphans: bool = False
    dry_run: bool = False
    every_field: bool = False  # also report the fields that need no conversion
    build: bool = True  # if False, a service with `build` uses the image that was built last
    pull_first: bool = False  # a service with `image` and `build` uses that image if it can
    build_missing: bool = False  # without `build`: build the images that were never built
    pull_always: bool = False  # resolve each tag again
    force_recreate: Collection[str] = ()  # services to replace even if they have not changed
    #: Receives a line for each missing grant or external volume, and returns whether to add them.
    approve: Callable[[Sequence[str]], bool] | None = None
    alternatives: Sequence[str] = ()  # lines to print if `strict` rejects the project


@dataclass(frozen=True)
class _Changes:
    """The changes that a deployment would make in the cluster."""

    documents: Sequence[Document]
    plans: Sequence[Plan]  # one for each document
    volumes: Sequence[ComposeVolume]  # to create
    orphans: Sequence[DesiredLrp]
    volume_plans: Sequence[Plan]  # one for each volume that has `x-diegod`
    prerequisites: Prerequisites

    @property
    def volume_updates(self) -> list[Plan]:
        return [each for each in self.volume_plans if each.action is Action.UPDATE]

    @property
    def changed(self) -> list[Document]:
        pairs = zip(self.documents, self.plans, strict=True)
        return [document for document, plan in pairs if plan.changes_something]


@dataclass(frozen=True)
class ProjectResult:
    plans: Sequence[Plan]
    lrps: Sequence[DesiredLrp] = ()


async def deploy_project(
    caller: Caller, project: ComposeProject, options: DeployOptions
) -> ProjectResult:
    differences = DifferenceReporter(
        caller,
        project.log,
        strict=options.strict,
        every_field=options.every_field,
        alternatives=options.alternatives,
    )
    differences.report()
    async with caller.client() as client:
        built = await build_images(
            caller, client, await _needed_builds(caller, client, project, options)
        )
        deployment = _Deployment(caller, client, project, options, built)
        order, changes = await deployment.plan(await deployment.complete_services())
        differences.report()
        plans = [*changes.volume_updates, *changes.plans]
        deployment.require_approval(changes.prerequisites)
        deployment.report_plan(changes)
        if options.dry_run:
            return ProjectResult(plans)
        lrps = await deployment.store(changes, order)
        lrps = await start_unchanged(
            caller,
            client,
            lrps,
            changes.plans,
            order.documents,
            options.force_recreate,
            options.command,
        )
        await deployment.wait(lrps, changes, order)
    return ProjectResult(plans, lrps)


async def prepare_one_off(
    caller: Caller,
    project: ComposeProject,
    options: DeployOptions,
    as_task: Callable[[ComposeService], TaskDefinition],
) -> TaskDefinition:
    """Store what the project's only service needs to run, and return a task for it."""
    differences = DifferenceReporter(caller, project.log, strict=options.strict, only_breaking=True)
    differences.report()
    async with caller.client() as client:
        built = await build_images(
            caller, client, await _needed_builds(caller, client, project, options)
        )
        deployment = _Deployment(caller, client, project, options, built)
        images = await deployment.complete_services()
        (service,) = project.services
        task = as_task(service)
        if service.build in images:
            task.rootfs = f"docker://{images[service.build]}"
        await add_bindings(caller, client, [task], deployment.prefix + valid_name(service.name))
        changes = await deployment.check([task])
        differences.report()
        await deployment.store_resources(changes)
    return task


async def _needed_builds(
    caller: Caller, client: "Client", project: ComposeProject, options: DeployOptions
) -> list[ImageBuild]:
    if options.pull_first:
        await prefer_published(caller, client, project)
    if options.dry_run:
        for build in project.builds if options.build else ():
            caller.note(f"image {build.name}: build. The plan assumes that it does not change")
        return []
    if options.build:
        return project.builds
    earlier = await earlier_builds(client, project) if options.build_missing else project.builds
    always = [each.build for each in project.services if pull_policy(each) == "build"]
    return [
        each
        for each in project.builds
        if each not in earlier or (options.build_missing and each in always)
    ]


@dataclass
class _Deployment:
    caller: Caller
    client: "Client"
    project: ComposeProject
    options: DeployOptions
    built: dict[ImageBuild, tuple[str, BuiltImage]]
    layers: PackedLayers = field(default_factory=dict)
    prefix: str = ""  # `complete_services` sets it

    async def complete_services(self) -> dict[ImageBuild, str]:
        """Complete each `service.definition` with what only the cluster knows. Return the name of
        each build's image. Stores nothing."""
        await self.client.connection.prepare_transfer()
        reads = partial(completion_reads, self.project, self.options.prefix or "")
        async with self.client.cached_reads(reads) as cached:
            return await self._complete_services(cached)

    async def _complete_services(self, client: "Client") -> dict[ImageBuild, str]:
        project = self.project
        cluster_format = await supported_format(client)
        deployed = await deployed_project(client, project.name)
        self.prefix = chosen_prefix(deployed, project.all_services, self.options.prefix)
        names = {build: name for build, (name, _) in self.built.items()}
        if self.options.dry_run or not self.options.build:
            names = await earlier_builds(client, project, self.prefix) | names
        await complete_network(client, project)
        await join_networks(client, project)
        self.layers.update(await prepare_local_files(client, project))
        await adapt_host_mounts(client, project, self.prefix)
        await choose_images(self.caller, client, project, pull_always=self.options.pull_always)
        await adapt_to_cluster(client, project)
        reader = ImageVolumeReader(
            self.caller, client, names, self.built, may_pull=not self.options.dry_run
        )
        await complete_mounts(client, project, reader, self.prefix)
        await pin_localhost_group(client, project, self.prefix)
        remove_unsupported_options(project, cluster_format)
        return names

    async def plan(self, names: dict[ImageBuild, str]) -> tuple[DeploymentOrder, _Changes]:
        """Plan the changes from a new read, as the cluster may change while images are pulled."""
        reads = partial(planning_reads, self.project, self.prefix)
        async with self.client.cached_reads(reads) as cached:
            planning = replace(self, client=cached)
            documents = await planning.prepare(names)
            order = await plan_order(cached, self.project, documents, self.options.force_recreate)
            changes = await planning.check(order.documents)
        return order, changes

    async def prepare(self, names: dict[ImageBuild, str]) -> list[Document]:
        """Return the documents, completed with what only the cluster knows. Stores nothing."""
        client, project, prefix = self.client, self.project, self.prefix
        await adopt_former_tasks(client, project, names)
        documents = ordered(assembled(project, names, prefix=prefix))
        await drop_unsupported_names(self.caller, client, project.name, documents)
        await keep_exposed(client, with_image_ports(documents))
        await keep_routes(client, documents)
        await add_bindings(self.caller, client, documents)
        await close_unpublished_ports(client, documents)
        await keep_running_data(client, project, documents, prefix)
        return documents

    async def check(self, documents: Sequence[Document]) -> _Changes:
        """Raises DeployError with every reason for which the cluster would reject the documents."""
        client = self.client
        plans = await plans_of(self.caller, client, documents, starts=True)
        obstacles = [each.refusal for each in plans if each.refusal]
        obstacles += await taken_routes(client, documents)
        obstacles += await absent_network_owners(client, documents)
        leaving = (
            await orphans(client, self.project, documents) if self.options.remove_orphans else ()
        )
        obstacles += await port_conflicts(client, documents, leaving)
        volumes = await plan_volumes(client, self.project)
        obstacles += volumes.obstacles
        needed = Prerequisites(
            self.project,
            await grants_to_add(client, documents, self.caller.cli),
            volumes.external,
            self.caller.cli,
        )
        if obstacles or (needed.obstacles() and not self.options.approve):
            obstacles += needed.obstacles()
            raise DeployError(Reason.RESOURCE_CONFLICT, "nothing was stored", obstacles)
        gone = await orphans(client, self.project, documents)
        return _Changes(documents, plans, volumes.missing, gone, volumes.plans, needed)

    def require_approval(self, needed: Prerequisites) -> None:
        approve = self.options.approve
        if approve and needed.obstacles() and not approve(needed.offer()):
            message = "nothing was stored. To add these and deploy in one step, use --grant"
            raise DeployError(Reason.RESOURCE_CONFLICT, message, needed.obstacles())

    def report_plan(self, changes: _Changes) -> None:
        """Report the plans, except in a dry run, which returns them as its result."""
        caller = self.caller
        notes = {each.name: each.notes for each in changes.volume_plans}
        for volume in changes.volumes:
            (caller.note if self.options.dry_run else caller.step)(f"volume {volume.name}: create")
            for note in notes.get(volume.name, ()):
                caller.note(f"  {note}")
        plans = [*changes.volume_updates, *changes.plans]
        for name in self.project.secrets if self.options.dry_run else ():
            caller.note(f"secret {name}: store if its value has changed")
        hint = "not in the file; use --remove-orphans to remove it"
        for lrp in changes.orphans:
            caller.note(f"{name_of(lrp)}: {'remove' if self.options.remove_orphans else hint}")
        for note in (
            *closing_notes(changes.plans),
            *restart_notes(changes.documents, changes.plans),
        ):
            caller.note(note)
        if self.options.dry_run:
            return
        for plan in plans:
            if plan.kind == "domain" and not plan.changes_something:
                continue
            headline, *lines = plan_lines(plan)
            report = caller.note if plan.kind == "volume" else partial(caller.step, name=plan.name)
            report(headline)
            for line in lines if plan.action is not Action.CREATE else ():
                report(f"  {line.strip()}")

    async def store_resources(self, changes: _Changes) -> None:
        """Store what the workloads need."""
        caller, client, project = self.caller, self.client, self.project
        cause = self.options.command
        await create_volumes(caller, client, project, changes.volumes, cause)
        await set_secrets(caller, client, project, cause)
        await import_images(caller, client, self.built.values(), project.name, cause)
        await upload_layers(caller, client, self.layers, changes.documents, cause)

    async def store(self, changes: _Changes, order: DeploymentOrder) -> list[DesiredLrp]:
        """Store what the workloads need, and then the workloads. Return the LRPs."""
        caller, client, cause = self.caller, self.client, self.options.command
        await changes.prerequisites.add(caller, client, cause)
        for plan in changes.volume_updates:
            await store_volume(caller, client, self.project.volume_options[plan.name], cause)
        await self.store_resources(changes)
        mark_directory(self.project)
        if inferred := with_image_ports(changes.changed):
            await ask_images(caller, client, inferred)
            await close_unpublished_ports(client, inferred)
        await order.store_jobs(client, cause)
        unchanged = {*map(ref_of, changes.documents)} - {*map(ref_of, changes.changed)}
        lrps = await store_documents(
            _WithoutResults(caller), client, order.without_existing_tasks(), cause, unchanged
        )
        lrps = await order.restart_dependants(caller, client, lrps, changes.plans, cause)
        for lrp in changes.orphans if self.options.remove_orphans else ():
            await client.lrps.remove(lrp.process_guid, cause=cause)
            caller.status(name_of(lrp), "is removed; its instances are being stopped", is_over=True)
        return lrps

    async def wait(
        self, lrps: Sequence[DesiredLrp], changes: _Changes, order: DeploymentOrder
    ) -> None:
        """Wait for the workloads, and report their addresses."""
        caller, client = self.caller, self.client
        async with client.cached_reads(partial(url_reads, lrps)) as cached:
            settled = await settled_guids(caller.patient(client), lrps, changes.plans)
            for name in (name_of(each) for each in lrps if each.process_guid in settled):
                caller.status(name, "is up to date", is_over=True)
            awaited = [each for each in lrps if each.process_guid not in settled]
            await wait_for_workloads(caller, client, awaited, order.jobs())
            await report_unapplied(caller, client, changes.changed)
            # The prefetched addresses are current only if there was no wait.
            await report_urls(caller, client if awaited or order.jobs() else cached, lrps)


class _WithoutResults(Caller):
    """A caller that omits the messages of stored documents, which the plan has described."""

    def __init__(self, caller: Caller) -> None:
        self._caller, self.clock, self.environ = caller, caller.clock, caller.environ

    def report(self, event: DeployEvent) -> None:
        self._caller.report(replace(event, text="") if isinstance(event, DocumentStored) else event)

    def client(self) -> AbstractAsyncContextManager["Client"]:
        return self._caller.client()

    def patient(self, client: "Client") -> "Client":
        return self._caller.patient(client)
