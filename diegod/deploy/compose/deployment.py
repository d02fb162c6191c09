"""The steps that deploy a Compose project, in their order: prepare, check, confirm, store, wait.

Nothing is stored before the project has passed every check. Does not belong here: the code of a
single step, which gets a module next to this one.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.cli.definition.plans import print_plans
from diegod.cli.terminal.asking import is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.checks.cluster_support import names_obstacle
from diegod.deploy.checks.grants import grant_obstacles
from diegod.deploy.compose.cluster_limits import adapt_to_cluster
from diegod.deploy.compose.differences import DifferencePrinter
from diegod.deploy.compose.exposed_ports import ask_images, keep_exposed, with_image_ports
from diegod.deploy.compose.former_tasks import adopt_former_tasks
from diegod.deploy.compose.host_mounts import adapt_host_mounts
from diegod.deploy.compose.image_versions import ImagePolicy, choose_images, earlier_builds
from diegod.deploy.compose.image_volumes import ImageVolumeReader
from diegod.deploy.compose.kept_routes import keep_routes, taken_routes
from diegod.deploy.compose.local_files import PackedLayers, prepare_local_files, upload_layers
from diegod.deploy.compose.localhost_group import pin_localhost_group
from diegod.deploy.compose.network_owners import absent_network_owners
from diegod.deploy.compose.network_steps import complete_network
from diegod.deploy.compose.newer_options import remove_unsupported_options
from diegod.deploy.compose.port_conflicts import port_conflicts
from diegod.deploy.compose.private_ports import close_unpublished_ports, closing_notes
from diegod.deploy.compose.project_parts import build_images, import_images, orphans, set_secrets
from diegod.deploy.compose.published_images import prefer_published
from diegod.deploy.compose.running_data import keep_running_data
from diegod.deploy.compose.service_mounts import complete_mounts
from diegod.deploy.compose.settled_services import settled_guids
from diegod.deploy.compose.start_order import DeploymentOrder, plan_order
from diegod.deploy.compose.terminals import drop_unsupported_terminals
from diegod.deploy.compose.unapplied_files import print_unapplied
from diegod.deploy.compose.unchanged_services import start_unchanged
from diegod.deploy.compose.volume_steps import create_volumes, plan_volumes
from diegod.deploy.documents.apply import stored
from diegod.deploy.documents.kinds import ordered, plans_of
from diegod.deploy.documents.lrps import watched
from diegod.deploy.documents.plan_texts import plan_lines
from diegod.deploy.documents.volumes import store_volume
from diegod.deploy.images.builders import BuiltImage
from diegod.models.definitions.features import SCOPED_NAMES, used_by
from diegod.models.network.workload_names import name_of
from diegod.models.validation.admission import Work
from diegod.specs.apply_order import Document
from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.builds import pull_policy
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, ComposeVolume, ImageBuild
from diegod.specs.plan import Action, Plan
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class DeployOptions:
    command: str = "diegod deploy"  # the cause in the audit log
    prefix: str = ""
    strict: bool = False
    remove_orphans: bool = False
    dry_run: bool = False
    detach: bool = False
    yes: bool = False
    build: bool = True  # if False, a service with `build` uses the image that was built last
    pull_first: bool = False  # a service with `image` and `build` uses that image if it can
    build_missing: bool = False  # without `build`: build the images that were never built
    newer_images: ImagePolicy = ImagePolicy.DEPLOYED
    start_stopped: bool = False  # also start the services that a user has stopped
    force_recreate: Collection[str] = ()  # services to replace even if they have not changed


@dataclass(frozen=True)
class _Changes:
    """What a deployment would change in the cluster."""

    documents: Sequence[Document]
    plans: Sequence[Plan]  # one for each document
    volumes: Sequence[ComposeVolume]  # to create
    orphans: Sequence[DesiredLrp]
    volume_plans: Sequence[Plan]  # one for each volume that has `x-diegod`

    @property
    def volume_updates(self) -> list[Plan]:
        return [each for each in self.volume_plans if each.action is Action.UPDATE]

    @property
    def changed(self) -> list[Document]:
        pairs = zip(self.documents, self.plans, strict=True)
        return [document for document, plan in pairs if plan.changes_something]


async def deploy_project(session: Session, project: ComposeProject, options: DeployOptions) -> int:
    """Deploy the project, and return the exit status."""
    differences = DifferencePrinter(session, project.log, strict=options.strict)
    differences.report()
    async with session.client() as client:
        built = await build_images(client, await _needed_builds(session, client, project, options))
        deployment = _Deployment(session, client, project, options, built)
        order = await plan_order(client, project, await deployment.prepare())
        changes = await deployment.check(order.documents)
        await order.report_unordered(client, changes.plans)
        differences.report()
        deployment.print_plan(changes)
        if options.dry_run:
            return 0
        if not deployment.is_confirmed(changes):
            session.say("nothing was stored")
            return FAILED
        lrps = await deployment.store(changes, order)
        if options.start_stopped:
            lrps = await start_unchanged(
                session,
                client,
                lrps,
                changes.plans,
                order.documents,
                options.force_recreate,
                options.command,
            )
        if options.detach:
            await watched(session, client, lrps, detach=True)
            return 0
        settled = await settled_guids(session.patient(client), lrps, changes.plans)
        await watched(session, client, lrps, detach=False, jobs=order.jobs(), settled=settled)
        await print_unapplied(session, client, changes.changed)
    return 0


async def prepare_one_off(
    session: Session,
    project: ComposeProject,
    options: DeployOptions,
    as_task: Callable[[ComposeService], TaskDefinition],
) -> TaskDefinition:
    """Store what the project's only service needs to run, and return a task for it."""
    differences = DifferencePrinter(session, project.log, strict=options.strict, only_breaking=True)
    differences.report()
    async with session.client() as client:
        built = await build_images(client, await _needed_builds(session, client, project, options))
        deployment = _Deployment(session, client, project, options, built)
        images = await deployment.complete_services()
        (service,) = project.services
        task = as_task(service)
        if service.build in images:
            task.rootfs = f"docker://{images[service.build]}"
        changes = await deployment.check([task])
        differences.report()
        await deployment.store_resources(changes)
    return task


async def _needed_builds(
    session: Session, client: "Client", project: ComposeProject, options: DeployOptions
) -> list[ImageBuild]:
    if options.pull_first:
        await prefer_published(session, client, project)
    if options.build:
        return project.builds
    earlier = await earlier_builds(client, project) if options.build_missing else project.builds
    always = [each.build for each in project.services if pull_policy(each) == "build"]
    return [
        each
        for each in project.builds
        if each not in earlier or (options.build_missing and each in always)
    ]


@dataclass(frozen=True)
class _Deployment:
    session: Session
    client: "Client"
    project: ComposeProject
    options: DeployOptions
    built: dict[ImageBuild, tuple[str, BuiltImage]]
    layers: PackedLayers = field(default_factory=dict)

    async def complete_services(self) -> dict[ImageBuild, str]:
        """Complete each `service.definition` with what only the cluster knows. Return the name of
        each build's image. Stores nothing."""
        client, project = self.client, self.project
        names = {build: name for build, (name, _) in self.built.items()}
        if not self.options.build:
            names = await earlier_builds(client, project) | names
        await complete_network(client, project)
        self.layers.update(await prepare_local_files(client, project))
        await drop_unsupported_terminals(client, project)
        await adapt_host_mounts(client, project, self.options.prefix)
        await choose_images(self.session, client, project, self.options.newer_images)
        await adapt_to_cluster(client, project)
        reader = ImageVolumeReader(
            self.session, client, names, self.built, may_pull=not self.options.dry_run
        )
        await complete_mounts(client, project, reader, self.options.prefix)
        await pin_localhost_group(client, project, self.options.prefix)
        await remove_unsupported_options(client, project)
        return names

    async def prepare(self) -> list[Document]:
        """Return the documents, completed with what only the cluster knows. Stores nothing."""
        client, project, prefix = self.client, self.project, self.options.prefix
        names = await self.complete_services()
        await adopt_former_tasks(client, project, names)
        documents = ordered(assembled(project, names, prefix=prefix))
        scoped_names = await self._has_scoped_names(documents)
        documents = ordered(assembled(project, names, prefix=prefix, scoped_names=scoped_names))
        await keep_exposed(client, with_image_ports(documents))
        await keep_routes(client, documents)
        await close_unpublished_ports(client, documents)
        await keep_running_data(client, project, documents, prefix)
        return documents

    async def check(self, documents: Sequence[Document]) -> _Changes:
        """Raises CliError with every reason for which the cluster would reject the documents."""
        client = self.client
        plans = await plans_of(self.session, client, documents, starts=self.options.start_stopped)
        obstacles = [each.refusal for each in plans if each.refusal]
        obstacles += await taken_routes(client, documents)
        obstacles += await absent_network_owners(client, documents)
        leaving = (
            await orphans(client, self.project, documents) if self.options.remove_orphans else ()
        )
        obstacles += await port_conflicts(client, documents, leaving)
        volumes = await plan_volumes(client, self.project)
        obstacles += volumes.obstacles
        obstacles += await grant_obstacles(client, documents)
        if obstacles:
            raise CliError("nothing was stored", REFUSED, obstacles)
        gone = await orphans(client, self.project, documents)
        return _Changes(documents, plans, volumes.missing, gone, volumes.plans)

    def print_plan(self, changes: _Changes) -> None:
        """Only a dry run prints the plan to stdout, because otherwise the records follow."""
        session = self.session
        notes = {each.name: each.notes for each in changes.volume_plans}
        for volume in changes.volumes:
            session.say(f"volume {volume.name}: create")
            for note in notes.get(volume.name, ()):
                session.say(f"  {note}")
        plans = [*changes.volume_updates, *changes.plans]
        for name in self.project.secrets if self.options.dry_run else ():
            session.say(f"secret {name}: store if its value has changed")
        hint = "not in the file; use --remove-orphans to remove it"
        for lrp in changes.orphans:
            session.say(f"{name_of(lrp)}: {'remove' if self.options.remove_orphans else hint}")
        for note in closing_notes(changes.plans):
            session.say(note)
        if self.options.dry_run:
            print_plans(session, plans, self.options.command, can_name_revision=False)
            return
        for plan in plans:
            if plan.kind == "domain" and not plan.changes_something:
                continue
            headline, *lines = plan_lines(plan)
            session.say(headline)
            for line in lines if plan.action is not Action.CREATE else ():
                session.say(f"  {line.strip()}")

    def is_confirmed(self, changes: _Changes) -> bool:
        removes = changes.orphans and self.options.remove_orphans
        volumes = changes.volumes or changes.volume_updates
        if removes or volumes or any(each.changes_something for each in changes.plans):
            return is_agreed("Apply these changes?", yes=self.options.yes)
        return True

    async def store_resources(self, changes: _Changes) -> None:
        """Store what the workloads need."""
        session, client, project = self.session, self.client, self.project
        cause = self.options.command
        await create_volumes(session, client, project, changes.volumes, cause)
        await set_secrets(session, client, project, cause)
        await import_images(session, client, self.built.values(), project.name, cause)
        await upload_layers(session, client, self.layers, changes.documents, cause)

    async def store(self, changes: _Changes, order: DeploymentOrder) -> list[DesiredLrp]:
        """Store what the workloads need, and then the workloads. Return the LRPs."""
        session, client, cause = self.session, self.client, self.options.command
        for plan in changes.volume_updates:
            await store_volume(session, client, self.project.volume_options[plan.name], cause)
        await self.store_resources(changes)
        if inferred := with_image_ports(changes.changed):
            await ask_images(session, client, inferred)
            await close_unpublished_ports(client, inferred)
        await order.store_jobs(client, cause)
        lrps = await stored(session, client, order.without_existing_tasks(), cause, quiet=True)
        created = {e.name for e in changes.plans if e.kind == "lrp" and e.action is Action.CREATE}
        for lrp in lrps:
            if lrp.process_guid != name_of(lrp) and name_of(lrp) in created:
                session.say(
                    f"{name_of(lrp)} in domain {lrp.domain} has the guid {lrp.process_guid}"
                )
        lrps = await order.restart_dependants(session, client, lrps, changes.plans, cause)
        for lrp in changes.orphans if self.options.remove_orphans else ():
            await client.lrps.remove(lrp.process_guid, cause=cause)
            session.say(f"{name_of(lrp)} is removed; its instances are being stopped")
        return lrps

    async def _has_scoped_names(self, documents: Sequence[Document]) -> bool:
        """During an upgrade, a project is deployed without the fields that old nodes ignore."""
        why = await names_obstacle(self.client)
        if not why:
            return True
        deployed = await self.client.lrps.list(domain=self.project.name)
        if any(SCOPED_NAMES in lrp.needs.features for lrp in deployed):
            return True  # dropping the fields now would remove the separation of its networks
        if any(SCOPED_NAMES in used_by(each) for each in documents if isinstance(each, Work)):
            self.session.say(
                f"aliases, host names, extra hosts and networks are ignored, because {why}"
            )
        return False
