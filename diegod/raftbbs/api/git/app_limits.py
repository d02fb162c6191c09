"""Checks the releases and workloads of a deployment against what is attached to its app."""

from collections.abc import Iterable, Iterator
from functools import cached_property

from diegod.models.databases.names import binding_secret
from diegod.models.definitions.backend_choice import AUTO, chosen_backend
from diegod.models.definitions.built_images import built_reference
from diegod.models.definitions.container_data import is_automatic_name
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.apps import app_key, lrp_name
from diegod.models.network.claims import ANY_HOST
from diegod.models.network.route_options import is_protected
from diegod.models.network.services import names
from diegod.models.network.workload_names import name_of
from diegod.models.validation import admission
from diegod.raftbbs.api.git.credentials import GitScope
from diegod.raftbbs.api.git.jobs import deployment_job, usable_config
from diegod.raftbbs.api.git.preview_protection import preview_limit, restrict_preview
from diegod.raftbbs.api.member_handle import invalid
from diegod.raftbbs.api.workloads.binding_checks import moves_in
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.resources.owners import catch_all_ports, foreign_owner
from diegod.raftbbs.store.state import StateView
from diegod.specs.apps.bindings import used_bindings
from diegod.specs.apps.copy_access import is_named
from diegod.specs.git.allowed_fields import denied_lrp_fields, denied_task_fields
from diegod.specs.git.attachments import (
    AUTOMATIC_HOSTNAME,
    PUBLIC_PORT,
    AppAttachments,
    attach_hint,
    protection_of,
    used_names,
)
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import LrpDefinition, Routes, TaskDefinition
from diegod.v1.git_pb2 import GitAttachments
from diegod.v1.record_pb2 import ActualLrp, App, DesiredLrp, Task


def require(is_allowed: object, action: str) -> None:
    if not is_allowed:
        raise DomainError(Reason.PERMISSION_DENIED, f"a deployment from Git cannot {action}")


class AppLimits:
    """The limits of one deployment. The `check_` methods raise DomainError."""

    def __init__(self, state: StateView, scope: GitScope) -> None:
        self.state, self.scope = state, scope
        domain, name = scope.branch.domain, scope.branch.app
        self.app = records.find_app(state, domain, name) or App(domain=domain, name=name)

    def owns(self, row: Task | DesiredLrp | ActualLrp | None) -> bool:
        """Whether the workload belongs to the app.

        A preview also owns its databases, and shares the builds of their images.
        """
        if isinstance(row, ActualLrp):
            row = self.state.desired_lrp(row.process_guid)
        if row is None or row.domain != self.app.domain:
            return False
        if row.app or not self.scope.is_preview:
            return row.app == self.app.name
        return isinstance(row, Task) or f"lrp/{name_of(row)}" in self.scope.branch.owned

    def has_image(self, digest: str) -> bool:
        """Whether the app owns or already uses this image.

        Two apps can build or upload the same bytes, and the record names only the first.
        """
        image = self.state.imported_image(digest)
        if image and (image.app == self.app.name or (self.scope.is_preview and not image.app)):
            return True
        return digest in self._used_digests

    @cached_property
    def _used_digests(self) -> set[str]:
        built = (self.state.task(self.app.staging_task_guid) or Task()).built_image
        used = (built, self.app.source_layer, *(x.rootfs for x in self._definitions.values()))
        return {each.rpartition("@")[2] for each in used if each}

    @cached_property
    def _config(self) -> AppConfig:
        return usable_config(self.state, self.app)

    @cached_property
    def _running(self) -> dict[str, LrpDefinition]:
        lrps = (each for each in records.lrps_of(self.state, self.app) if not each.removing)
        return {name_of(each): latest_definition(self.state, each) for each in lrps}

    @cached_property
    def _removed(self) -> dict[str, LrpDefinition]:
        removed = self._config.removed_processes if self.app.current_release else ()
        return {lrp_name(self.app.name, each.process.type): each.definition for each in removed}

    @property
    def _definitions(self) -> dict[str, LrpDefinition]:
        return self._removed | self._running

    @cached_property
    def _backend(self) -> str:
        """The backend that an operator has chosen for the app, with a flag or in a push."""
        flags = deployment_job(self.state, self.scope).flags
        return chosen_backend(flags.config.backend or self._config.backend)

    def present(self) -> GitAttachments:
        """Return the app's current attachments, including flags that are not deployed yet."""
        name, flags = self.app.name, deployment_job(self.state, self.scope).flags
        found = used_names(self._config).union(
            used_names(flags.config), *map(used_names, self._running.values())
        )
        databases = (each.partition(":")[0].partition("=")[0] for each in flags.databases)
        found.update(f"secret {binding_secret(each, name)}" for each in databases)
        moves = moves_in(self.state, self.app.domain)  # an operator has requested these
        for each in (x for x in used_bindings(self._config, name) if x.database in moves):
            found.add(f"secret {each._replace(database=moves[each.database]).secret}")
        web = self._running.get(name, LrpDefinition())
        routes = [*(web.routes.http or self._removed.get(name, web).routes.http)]
        if self.scope.is_preview:  # `check_lrp` adds the protection
            routes = []
        is_hidden = self._config.no_route or (bool(web.ports) and not is_named(web))
        if flags.config.routes.ByteSize() or not (is_hidden or flags.config.no_route):
            found.update((AUTOMATIC_HOSTNAME, *(f"route {x}/" for x in self._default_hostnames())))
            is_routed = self.state.routers() and any(x.startswith("route ") for x in found)
            if not (is_routed or any(map(is_protected, routes))):
                found.add(PUBLIC_PORT)
        return GitAttachments(names=sorted(found), routes=map(protection_of, routes))

    def snapshot(self) -> GitAttachments:
        """Return the app's attachments from before the rollout.

        The rollout is checked against that state, and can roll back to it.
        """
        if self.scope.deployment.HasField("attached"):
            return self.scope.deployment.attached
        attached = self.present()
        attached.MergeFrom(self.scope.branch.retained)
        return attached

    @cached_property
    def attached(self) -> AppAttachments:
        def is_foreign(claim: str) -> bool:
            guid = self.state.route_owner(claim)
            return bool(guid) and not self.owns(self.state.desired_lrp(guid))

        before = self.snapshot()
        owned = [each.replace("/", " ") for each in self.scope.branch.owned]
        if self.scope.is_preview:  # its app can get a password during the rollout
            limit = preview_limit(self.state, self.scope.connection)
            owned += used_names(AppConfig(route_options=limit.http))
            servers = [each.removeprefix("lrp ") for each in owned if each.startswith("lrp ")]
            owned += (f"secret {binding_secret(each, self.app.name)}" for each in servers)
        return AppAttachments(frozenset([*before.names, *owned]), before.routes, is_foreign)

    def _default_hostnames(self) -> Iterator[str]:
        holder = self.state.desired_lrp(self.app.name)
        labels = names(self.app.name, self.app.domain)[bool(holder and not self.owns(holder)) :]
        for base in {each.domain for each in self.state.routers()} - {""}:
            yield from (f"{each.replace('_', '-')}.{base}" for each in labels)

    def check_names(self, used: Iterable[str], *, is_copy: bool = False) -> None:
        missing = self.attached.missing(used)
        if self.scope.is_preview:  # it creates its volumes after the build
            missing = [each for each in missing if not self._is_new_volume(each)]
        elif missing:
            missing = [each for each in missing if each not in self._passwords_of_apps]
            missing = [each for each in missing if not self._is_automatic_volume(each)]
        connection, verb = self.scope.connection, "previews" if self.scope.is_preview else "connect"
        hints = ", ".join(attach_hint(each, is_copy=is_copy) for each in missing)
        require(
            not missing,
            f"use what no operator has attached to the app: {hints}"
            f". Pass those flags to diegod app {verb} {connection.app} -d {connection.domain}",
        )

    @cached_property
    def _passwords_of_apps(self) -> set[str]:
        """Those that protect an app of the domain. A copy gets them, but cannot read them."""
        apps = self.state.scan(App, app_key(self.app.domain, ""))
        routes = (
            x for app in apps for lrp in records.lrps_of(self.state, app) for x in lrp.routes.http
        )
        return used_names(AppConfig(route_options=routes))

    def _is_new_volume(self, used: str) -> bool:
        name = used.partition("volume ")[2].partition("/")[0]
        return name.startswith(f"{self.app.name}-") and self.state.volume(name) is None

    def _is_automatic_volume(self, used: str) -> bool:
        """Whether it is a volume that only the first release of this app gets for its data."""
        kind, _, name = used.removeprefix("read-only ").partition(" ")
        is_first = kind == "volume" and not self.app.current_release
        return is_first and is_automatic_name(self.app.domain, self.app.name, name)

    def check_config(self, config: AppConfig) -> None:
        self.check_names(used_names(config), is_copy=config.is_copy)
        connection = self.scope.connection
        require(
            chosen_backend(config.backend) == self._backend,
            f"change the app's backend. Pass --backend {config.backend or AUTO} to diegod app "
            f"connect {connection.app} -d {connection.domain}",
        )
        require(not (self.scope.is_preview and config.schedules), "add schedules to a preview")
        for volume in config.volume_definitions:
            is_plain = not (volume.driver or volume.driver_options)
            require(is_plain or volume in self._config.volume_definitions, "choose a volume driver")

    def check_image(self, rootfs: str) -> None:
        require(rootfs.startswith("docker://"), "use a path of the host as an image")
        built = built_reference(rootfs)
        require(built is None or self.has_image(built.digest), "use the image of another app")

    def check_task(self, task: TaskDefinition) -> None:
        require(self.owns(Task(domain=task.domain, app=task.app)), "run a task outside its app")
        images = (task.output_image.base, *(each.image for each in task.volume_mounts))
        for rootfs in (task.rootfs, *filter(None, images)):
            self.check_image(rootfs)
        self.check_names(used_names(task))
        lrps = [*self._definitions.values()]
        for name in denied_task_fields(task, lrps, self.app.source_layer, self._backend):
            require(False, f"set {name} of a task")

    def check_lrp(self, lrp: LrpDefinition) -> None:
        """Also give a preview its app's protection, which can have changed during the build."""
        if problems := admission.problems(lrp):
            raise invalid(problems)
        if self.scope.is_preview and lrp.app:
            restrict_preview(self.state, self.scope.connection, lrp)
        name = name_of(lrp)
        row = DesiredLrp(domain=lrp.domain, app=lrp.app, process_guid=name)
        is_process = not lrp.app or f"{name}-".startswith(f"{lrp.app}-")
        require(is_process and self.owns(row), f"change {name}, which is outside its app")
        self.check_image(lrp.rootfs)
        present = self._definitions.get(name)
        for field in denied_lrp_fields(lrp, present, self._backend):
            require(False, f"change {field} of {name}")
        old, used = present or LrpDefinition(), used_names(lrp)
        is_opened = sum(x.public for x in lrp.ports) > sum(x.public for x in old.ports)
        if name != self.app.name:
            is_opened |= lrp.automatic_hostname and not old.automatic_hostname
            is_same = [*map(protection_of, lrp.routes.http)] == [
                *map(protection_of, old.routes.http)
            ]
            require(is_same and not is_opened, f"change how {name} is reached")
        elif is_named(lrp) and not is_named(old):
            used.add(AUTOMATIC_HOSTNAME)
        self.check_names(used | ({PUBLIC_PORT} if is_opened else set()))
        self._check_hostnames(lrp.routes, self._running.get(name, LrpDefinition()).routes)
        for route in self.attached.weakened(lrp) if name == self.app.name else ():
            fix = "An operator can change that with diegod route set"
            require(False, f"weaken the protection of {route.rstrip('/') or name}. {fix}")

    def check_version(self, earlier: LrpDefinition) -> None:
        """Reject a rollback that would restore something that an operator has removed.

        A rollback retains the routes' protection.
        """
        self.check_names(used_names(earlier))
        for field in denied_lrp_fields(earlier, self._definitions.get(name_of(earlier))):
            require(False, f"restore {field} of {name_of(earlier)}")

    def _check_hostnames(self, new: Routes, old: Routes) -> None:
        """Reject new host names that the app's domain may not use.

        An operator can attach any name, and must not gain access to it through an admin's
        connection.
        """
        added = {each.hostname for each in new.http} - {each.hostname for each in old.http}
        ports = [catch_all_ports(self.state, DesiredLrp(routes=each)) for each in (new, old)]
        if ports[0] - ports[1]:
            added.add(ANY_HOST)
        for hostname in sorted(added) if self.state.has_users() else ():
            owner = foreign_owner(self.state, hostname.lower(), self.app.domain)
            require(not owner, f"use {owner}. An admin can grant it with diegod domain hosts")
