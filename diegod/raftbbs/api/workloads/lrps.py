"""LrpService: creates, updates, scales, lists and removes LRPs."""

from collections.abc import AsyncIterator, Iterator
from functools import partial

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.definitions.in_place import changed_in_place
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.lifecycle.instance_counts import instance_counts
from diegod.models.network.host_names import hostname_problems
from diegod.models.network.moved_routes import apply_moves
from diegod.models.network.route_options import (
    keep_options,
    keep_protection,
    keep_redirects,
    redirect_new_routes,
)
from diegod.models.network.routes import claims, new_route_problems
from diegod.models.validation import admission
from diegod.models.validation.defaults import value_of
from diegod.models.validation.field_rules import at_most_bytes
from diegod.models.validation.former_defaults import is_same_document
from diegod.raftbbs.api.git.preview_protection import check_preview_access
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.raftbbs.api.member_handle import (
    PAGE_BYTES_MAX,
    MemberHandle,
    decoded_token,
    invalid,
    request_digest,
    unhurried,
)
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.raftbbs.api.workloads.binding_checks import check_new_bindings, check_rollback
from diegod.raftbbs.api.workloads.instance_queries import candidate_instances
from diegod.raftbbs.api.workloads.naming import check_support, desire_by_name
from diegod.raftbbs.api.workloads.restrictions import restrict
from diegod.raftbbs.api.workloads.route_admission import traffic_problems
from diegod.raftbbs.core.lrps.control import requested_version
from diegod.raftbbs.core.lrps.versions import history
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import lrp_pb2 as api
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, LrpVersion

_SERVICE = "diegod.v1.LrpService"


class LrpService:
    def __init__(
        self, handle: MemberHandle, images: ImageNames, index: InstanceIndex | None = None
    ) -> None:
        self._handle = handle
        self._index = index or InstanceIndex()
        self._images = images

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Desire": self.desire,
            f"{_SERVICE}/Scale": self.scale,
            f"{_SERVICE}/Remove": self.remove,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/ListInstances": self.list_instances,
            f"{_SERVICE}/Control": self.control,
            f"{_SERVICE}/Retire": self.retire,
            f"{_SERVICE}/History": self.history,
            f"{_SERVICE}/MoveRoutes": self.move_routes,
        }

    async def desire(self, request: api.DesireLrpRequest, caller: Principal) -> api.DesireLrpReply:
        desire = partial(self._desire, caller=caller, digest=request_digest(request))
        return await desire_by_name(self._handle, request, desire)

    async def _desire(
        self, request: api.DesireLrpRequest, caller: Principal, digest: bytes
    ) -> api.DesireLrpReply:
        await self._handle.admit(request.definition)
        revision, stored = self._stored(request.definition.process_guid)
        if not revision:
            self._check_lrp_limit()
        before = LrpDefinition.FromString(stored)
        self._admit_routes(request, before)
        request.definition.name = request.definition.name or before.name
        check_support(self._handle, request.definition)
        await self._images.pin([request.definition], [self._waiting_image(before), before.rootfs])
        is_same = bool(stored) and is_same_document(before, request.definition)
        in_place = None if is_same else changed_in_place(before, request.definition)
        row, encoded = _encoded(request.definition)
        with self._handle.state() as state:
            present = value_of(before, "priority") if stored else 0
            restrict(state, caller, request.definition, row.needs, present)
            if not request.app_lock_token:  # a move waits for that deployment
                check_new_bindings(state, before, request.definition)
        if in_place is not None:
            encoded = _encoded(in_place)[1]
        desire = c.DesireLrp(
            desired_lrp=row,
            definition=stored if is_same else encoded,
            expected_revision=request.expected_revision,
            in_place_of=revision if in_place is not None else 0,
        )
        # A client that names a revision, or has locked the app, knows the current routes.
        is_informed = request.expected_revision or request.app_lock_token
        desire.keeps_moved_routes = not is_informed
        command = c.Command(desire_lrp=desire)
        outcome = await self._handle.write(caller, request, command, digest)
        reply = api.DesireLrpReply(already_there=outcome.unchanged)
        reply.desired_lrp.CopyFrom(outcome.desired_lrp)
        row = reply.desired_lrp
        with self._handle.state() as state:
            row.definition.CopyFrom(latest_definition(state, row))
        return reply

    async def scale(self, request: api.ScaleLrpRequest, caller: Principal) -> api.ScaleLrpReply:
        if request.instances > limits.INSTANCES_MAX:
            raise invalid([Problem("instances", f"must be at most {limits.INSTANCES_MAX}")])
        scale = c.ScaleLrp(
            process_guid=request.process_guid,
            instances=request.instances,
            expected_revision=request.expected_revision,
        )
        outcome = await self._handle.write(caller, request, c.Command(scale_lrp=scale))
        reply = api.ScaleLrpReply()
        reply.desired_lrp.CopyFrom(outcome.desired_lrp)
        return reply

    async def remove(self, request: api.RemoveLrpRequest, caller: Principal) -> api.RemoveLrpReply:
        command = c.Command(remove_lrp=c.RemoveLrp(process_guid=request.process_guid))
        outcome = await self._handle.write(caller, request, command)
        return api.RemoveLrpReply(revision=outcome.revision)

    async def control(
        self, request: api.ControlLrpRequest, caller: Principal
    ) -> api.ControlLrpReply:
        if problems := [*_control_problems(request)]:
            raise invalid(problems)
        # The holder of an app's lock only undoes its own rollout.
        if request.verb == request.ROLLBACK and not request.app_lock_token:
            await self._check_rollback(request)
        control = c.ControlLrp(
            process_guid=request.process_guid,
            verb=request.verb,
            to_version=request.to_version,
            expected_revision=request.expected_revision,
            after_dependencies=request.after_dependencies,
        )
        outcome = await self._handle.write(caller, request, c.Command(control_lrp=control))
        reply = api.ControlLrpReply(unchanged=outcome.unchanged)
        reply.desired_lrp.CopyFrom(outcome.desired_lrp)
        return reply

    async def _check_rollback(self, request: api.ControlLrpRequest) -> None:
        """The command reports a missing LRP or version."""
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            row = state.desired_lrp(request.process_guid)
            if row is None or (row.HasField("waiting") and not request.to_version):
                return
            target = requested_version(state, row, history(state, row), request.to_version)
            revision = row.definition_revision
            if isinstance(target, LrpVersion) and target.definition_revision != revision:
                target.definition.CopyFrom(_definition(state, row, target.definition_revision))
                check_rollback(state, _definition(state, row, revision), target)

    async def move_routes(
        self, request: api.MoveRoutesRequest, caller: Principal
    ) -> api.MoveRoutesReply:
        if problems := [*_move_problems(request)]:
            raise invalid(problems)
        move = c.MoveRoutes(
            process_guid=request.process_guid,
            claims=claims(request.routes),
            port=request.port,
            force=request.force,
        )
        outcome = await self._handle.write(caller, request, c.Command(move_routes=move))
        return api.MoveRoutesReply(desired_lrp=outcome.desired_lrp, unchanged=outcome.unchanged)

    async def retire(
        self, request: api.RetireInstanceRequest, caller: Principal
    ) -> api.RetireInstanceReply:
        retire = c.RetireIndex(process_guid=request.process_guid, index=request.index)
        outcome = await self._handle.write(caller, request, c.Command(retire_index=retire))
        reply = api.RetireInstanceReply()
        reply.instance.CopyFrom(outcome.actual_lrp)
        return reply

    async def history(
        self, request: api.LrpHistoryRequest, caller: Principal
    ) -> api.LrpHistoryReply:
        """Return a page of an LRP's versions, newest first.

        A definition that predates version history is the first version.
        """
        before = int.from_bytes(decoded_token(request.page_token), "big")
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            desired = _existing(state, request.process_guid)
            reply, size = api.LrpHistoryReply(revision=state.counters().revision), 0
            for version in reversed(history(state, desired)):
                if before and version.version >= before:
                    continue
                version.ClearField("scheduling")  # the definition includes this information
                version.definition.CopyFrom(
                    _definition(state, desired, version.definition_revision)
                )
                size += version.ByteSize()
                if reply.versions and size > PAGE_BYTES_MAX:
                    reply.page_token = reply.versions[-1].version.to_bytes(4, "big").hex()
                    break
                reply.versions.append(version)
            return reply

    async def get(self, request: api.GetLrpRequest, caller: Principal) -> api.GetLrpReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            desired = _existing(state, request.process_guid, request.in_domain)
            instances = state.instances(desired.process_guid)
            desired.counts.CopyFrom(instance_counts(instances))
            desired.definition.CopyFrom(latest_definition(state, desired))
            return api.GetLrpReply(
                desired_lrp=desired, instances=instances, revision=state.counters().revision
            )

    async def list(
        self, request: api.ListLrpsRequest, caller: Principal
    ) -> AsyncIterator[api.ListLrpsReply]:
        pages = self._handle.pages(
            partial(_with_counts, self._index),
            request,
            lambda desired: request.domain in ("", desired.domain),
        )
        async for rows, revision, token in pages:
            yield api.ListLrpsReply(desired_lrps=rows, revision=revision, page_token=token)

    async def list_instances(
        self, request: api.ListInstancesRequest, caller: Principal
    ) -> AsyncIterator[api.ListInstancesReply]:
        def matches(row: ActualLrp) -> bool:
            return (
                request.process_guid in ("", row.process_guid)
                and request.cell_id in ("", row.cell_id, row.placed_cell_id)
                and request.domain in ("", row.domain)
            )

        pages = self._handle.pages(
            partial(candidate_instances, self._index, request),
            request,
            matches,
        )
        async for rows, revision, token in pages:
            yield api.ListInstancesReply(actual_lrps=rows, revision=revision, page_token=token)

    def _waiting_image(self, present: LrpDefinition) -> str:
        """Return the image of the LRP's waiting version, or ""."""
        with self._handle.state() as state:
            row = state.desired_lrp(present.process_guid) if present.process_guid else None
            return latest_definition(state, row).rootfs if row and row.HasField("waiting") else ""

    def _admit_routes(self, request: api.DesireLrpRequest, present: LrpDefinition) -> None:
        """Validate an LRP's routes, and complete their options. Raises DomainError."""
        routes = request.definition.routes
        with self._handle.state() as state:
            row = state.desired_lrp(present.process_guid) if present.process_guid else None
            before = latest_definition(state, row) if row and not row.removing else LrpDefinition()
            problems = [*new_route_problems("routes", routes, before.routes)]
            problems += traffic_problems(state, request.definition, before)
            if problems:
                raise invalid(problems)
            if not request.replace_route_options:
                keep_options(routes, before.routes)
            keep_redirects(routes, before.routes)
            redirect_new_routes(routes, before.routes)
            check_preview_access(state, request.definition)

    def _check_lrp_limit(self) -> None:
        """Enforce the maximum number of LRPs.

        The limit is below the number of virtual IPs, because the last ones are slow to find.
        """
        with self._handle.state() as state:
            count = state.address_count()
        if count >= limits.LRPS_MAX:
            raise DomainError(
                Reason.RESOURCE_EXHAUSTED,
                f"the cluster has reached its limit of {limits.LRPS_MAX:,} LRPs: "
                "remove unused ones with `diegod lrp rm`",
            )

    def _stored(self, process_guid: str) -> tuple[int, bytes]:
        """Return the current definition's revision and encoding, or (0, b"") if there is none.

        Resubmitting the same definition creates no new version, even if an earlier release filled
        in its defaults.
        """
        with self._handle.state() as state:
            row = state.desired_lrp(process_guid)
            revision = row.definition_revision if row is not None else 0
            return revision, state.lrp_definition(process_guid, revision) or b""


async def _with_counts(
    index: InstanceIndex, state: StateView, after: bytes
) -> AsyncIterator[tuple[bytes, DesiredLrp]]:
    summary = await index.summary(state)
    async for key, desired in unhurried(state.tables.desired_lrps.scan(state.transaction, after)):
        desired.counts.CopyFrom(summary.counts(desired.process_guid))
        yield key, desired


def _existing(state: StateView, process_guid: str, in_domain: str = "") -> DesiredLrp:
    desired = (
        lrp_in(state, in_domain, process_guid) if in_domain else state.desired_lrp(process_guid)
    )
    if desired is None:
        raise DomainError(Reason.RESOURCE_NOT_FOUND, f'LRP "{process_guid}" not found')
    return desired


def _definition(state: StateView, desired: DesiredLrp, revision: int) -> LrpDefinition:
    """Return the stored definition with the current number of instances.

    Scaling changes only the row.
    """
    encoded = state.lrp_definition(desired.process_guid, revision)
    definition = LrpDefinition.FromString(encoded or b"")
    definition.instances = desired.instances
    definition.app = desired.app  # the history can be that of a removed LRP of the same name
    if desired.HasField("autoscale"):
        definition.autoscale.CopyFrom(desired.autoscale)
    return definition


def latest_definition(state: StateView, desired: DesiredLrp) -> LrpDefinition:
    """Return the definition that was stored last, which is the one that a client would edit."""
    row, revision = desired, desired.definition_revision
    if desired.HasField("waiting"):
        row, revision = desired.waiting.desired, desired.waiting.definition_revision
    definition = _definition(state, row, revision)
    if row.HasField("autoscale"):
        definition.instances = latest_instances(desired)
    apply_moves(row, definition)
    # After a rollback, the row has protection that the stored definition lacks.
    keep_protection(definition.routes, row.routes, [each.container_port for each in row.ports])
    return definition


def _encoded(definition: LrpDefinition) -> tuple[DesiredLrp, bytes]:
    """Build the row for a definition, and the encoded definition that is stored with it.

    Only the row has the number of instances and the autoscaling policy, so changing them creates no
    new definition.
    """
    admission.fill_defaults(definition)
    row = admission.lrp_row(definition)
    definition.ClearField("instances")
    definition.ClearField("autoscale")
    return row, definition.SerializeToString(deterministic=True)


def _move_problems(request: api.MoveRoutesRequest) -> Iterator[Problem]:
    count = len(request.routes.http) + len(request.routes.tcp)
    if not 1 <= count <= limits.ROUTES_MAX:
        yield Problem("routes", f"must have 1 to {limits.ROUTES_MAX} routes, but has {count}")
        return
    for number, route in enumerate(request.routes.http):
        place = f"routes.http[{number}]"
        yield from hostname_problems(f"{place}.hostname", route.hostname)
        yield from at_most_bytes(f"{place}.path", route.path, limits.ROUTE_PATH_BYTES_MAX)


def _control_problems(request: api.ControlLrpRequest) -> Iterator[Problem]:
    verbs = api.ControlLrpRequest.Verb
    if request.verb not in verbs.values() or request.verb == verbs.INVALID:
        known = ", ".join(name for name in verbs.keys() if name != "INVALID")  # noqa: SIM118
        yield Problem("verb", f"must be one of {known}")
    if request.to_version and request.verb != verbs.ROLLBACK:
        yield Problem("to_version", "is allowed only with the verb ROLLBACK")
    if request.after_dependencies and request.verb != verbs.RESTART:
        yield Problem("after_dependencies", "is allowed only with the verb RESTART")
