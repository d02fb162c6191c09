"""Reads what a push needs from the cluster, and merges it with the source. It changes nothing."""

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace

from diegod.client import Client
from diegod.deploy.apps.builder_grant import GrantConsent
from diegod.deploy.apps.container_data import remove_automatic_volumes, with_data_volumes
from diegod.deploy.apps.database_requests import existing_databases, requested_bindings
from diegod.deploy.apps.originals import as_copy, find_original, protection_notes
from diegod.deploy.apps.preparation import PreparedPush, prepare_push
from diegod.deploy.apps.resources import NeedsOperatorError, checked_resources, remove_outdated
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.apps import usable_release
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.specs.apps.bindings import BindingRequest, check_references
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.resources import AppResources
from diegod.v1.app_pb2 import AppConfig, AppOriginal, GetAppReply, GitCommit, Release


@dataclass(frozen=True, kw_only=True)
class PushOptions:
    flags: AppConfig = field(default_factory=AppConfig)
    unset: Sequence[str] = ()
    databases: Sequence[str] = ()  # NAME or NAME=VARIABLE
    expires_in_ms: int | None = None  # None: unchanged. 0: never
    no_cache: bool = False
    with_release_command: bool = True
    allow_5xx: bool = False
    grant: GrantConsent | None = None  # whether to add the grant for a builder cell
    commit: GitCommit | None = None  # set by a deployment from Git, whose credential is limited
    manages_roles: bool = True  # False: the database roles exist, and remain
    is_preview: bool = False  # of a Git branch


@dataclass(frozen=True)
class PushInputs:
    client: Client
    target: PushTarget
    options: PushOptions
    found: GetAppReply  # empty for a new app
    expires: bool
    present: AppConfig  # the app's schedules and volumes
    bindings: Sequence[BindingRequest]  # of --db and `services`
    original: AppOriginal | None

    @property
    def base(self) -> Release | None:
        """The current release, or else a failed first push."""
        return usable_release(self.found) if usable_release(self.found).app else None

    def adapted(self, own: AppConfig) -> tuple[PushTarget, list[str]]:
        """Return the target without what a copy must not get. `own` is what the copy has."""
        if self.original is None:
            return self.target, []
        schedules = [each.name for each in self.present.schedules]
        return as_copy(self.target, own, self.options.flags, schedules)

    async def prepare(self, base: Release | None) -> tuple[PreparedPush, AppResources]:
        """Raises DeployError."""
        target, options, domain = self.target, self.options, caller_domain(self.client)
        is_variable = base is not None and WEB in base.config.environment_variables
        unset = [each for each in options.unset if each != WEB or is_variable]
        own = base.config if base else AppConfig()
        if is_new := base is None or base.state != Release.CURRENT:
            base, own = deepcopy(base), AppConfig()
            remove_automatic_volumes(self.present, target.name, domain)
            if base:
                remove_automatic_volumes(base.config, target.name, domain)
                remove_outdated(base.config, target)
        target, notes = self.adapted(own)
        added = await checked_resources(
            self.client, target, base, options.flags, unset, self.bindings
        )
        if options.commit and not options.is_preview and added.needs.ByteSize():
            raise NeedsOperatorError(added.needs, f"diegod app connect {target.name} -d {domain}")
        arguments = (added.flags, unset, self.present, added.bindings, self.found.lrps)
        prepared = await asyncio.to_thread(prepare_push, target, base, *arguments)
        check_references(prepared.config, own)
        if is_new:
            prepared = with_data_volumes(
                prepared, target.name, domain, is_preview=options.is_preview, expires=self.expires
            )
        if self.original is not None:
            prepared.config.original.CopyFrom(self.original)
            notes += protection_notes(self.original, target.name, prepared.config, own)
        return replace(prepared, notes=[*prepared.notes, *added.notes, *notes]), added


async def read_inputs(
    caller: Caller, client: Client, target: PushTarget, options: PushOptions
) -> PushInputs:
    found = await or_none(client.apps.get(target.name, domain=caller_domain(client)))
    found, given = found or GetAppReply(), options.expires_in_ms
    expires = found.app.HasField("expires_at") if given is None else given > 0
    present = await _present_settings(client, found)
    is_preview = target.is_renamed or expires
    requests = requested_bindings(caller, options.databases, target.services, is_preview=is_preview)
    bindings = await existing_databases(caller, client, requests, target.manifest)
    original = await find_original(client, target, found)
    return PushInputs(client, target, options, found, expires, present, bindings, original)


async def _present_settings(client: Client, found: GetAppReply) -> AppConfig:
    """Return the schedules and volumes, which `app schedule` and `lrp update` can add."""
    present = AppConfig(schedules=[each.app_schedule for each in found.schedules])
    for lrp in found.lrps:
        if lrp.needs.volumes and (reply := await or_none(client.lrps.get(lrp.process_guid))):
            present.volumes.extend(
                x for x in reply.desired_lrp.definition.volume_mounts if x.volume
            )
    return present
