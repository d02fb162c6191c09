"""`diegod lrp run|apply|plan|update`: what gives an LRP a definition."""

import os
from typing import Annotated

import typer

from diegod.cli.definition.container_flags import (
    CapAddOption,
    CapDropOption,
    CpuOption,
    GroupAddOption,
    InitOption,
    ReadOnlyOption,
    ShmSizeOption,
    UlimitOption,
    UsernsOption,
    UserOption,
    WorkdirOption,
    cpu_percent,
    set_container,
)
from diegod.cli.definition.dependency_flags import DependsOnOption, set_dependencies
from diegod.cli.definition.files import read_lrps
from diegod.cli.definition.flags import (
    DEFAULT_ROOTFS,
    EnvFileOption,
    EnvOption,
    MemoryOption,
    admitted,
    environment,
    memory_of,
)
from diegod.cli.definition.mount_flags import FileOption, MountOption, TmpfsOption, set_mounts
from diegod.cli.definition.plans import WOULD_CHANGE, print_plans, refuse
from diegod.cli.definition.priority_flags import PreemptOption, PriorityOption, set_priority
from diegod.cli.definition.program import (
    CommandArgument,
    EntryPointOption,
    ImageOption,
    OtherRootfsOption,
    RootfsOption,
    set_program,
)
from diegod.cli.definition.secret_flags import SecretOption, set_secrets
from diegod.cli.lrp.command import NameThenOptions
from diegod.cli.lrp.flags import (
    CheckFailuresOption,
    CheckIntervalOption,
    CheckOption,
    CheckTimeoutOption,
    PortOption,
    port_mapping,
    set_checks,
)
from diegod.cli.lrp.group import DetachOption, NameArgument, app, find
from diegod.cli.lrp.planning import lrp_plan_of
from diegod.cli.lrp.policy import (
    CanariesOption,
    InFlightOption,
    MinHealthyOption,
    OnFailureOption,
    OrderOption,
    UnavailableOption,
    policy,
)
from diegod.cli.lrp.route_flags import (
    PublishOption,
    PublishRmOption,
    RouteOption,
    RouteRmOption,
    change_routes,
    lead_to_exposed_port,
    set_routes,
)
from diegod.cli.lrp.store import store, store_each, watched
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy

AtOption = Annotated[
    int | None,
    typer.Option(
        "--at", metavar="REVISION", help="Only if it is still at this revision; 0: not there yet."
    ),
]


@verb(app, "run", cls=NameThenOptions, runs_a_program=True)
async def run(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME")],
    command: CommandArgument = None,
    instances: Annotated[int, typer.Option("-n", "--instances", metavar="N", min=0)] = 1,
    port: PortOption = None,
    route: RouteOption = None,
    publish: PublishOption = None,
    check: CheckOption = None,
    check_interval_ms: CheckIntervalOption = None,
    check_timeout_ms: CheckTimeoutOption = None,
    check_failures: CheckFailuresOption = None,
    image: ImageOption = "",
    rootfs: RootfsOption = "",
    entrypoint: EntryPointOption = None,
    env: EnvOption = None,
    env_file: EnvFileOption = None,
    secret: SecretOption = None,
    memory: MemoryOption = "",
    cpu: CpuOption = "",
    priority: PriorityOption = None,
    preempt: PreemptOption = None,
    init: InitOption = None,
    read_only: ReadOnlyOption = False,
    shm_size: ShmSizeOption = "",
    ulimit: UlimitOption = None,
    cap_add: CapAddOption = None,
    cap_drop: CapDropOption = None,
    group_add: GroupAddOption = None,
    user: UserOption = "",
    workdir: WorkdirOption = "",
    userns: UsernsOption = False,
    tmpfs: TmpfsOption = None,
    mount: MountOption = None,
    file: FileOption = None,
    depends_on: DependsOnOption = None,
    max_in_flight: InFlightOption = None,
    max_unavailable: UnavailableOption = None,
    canaries: CanariesOption = None,
    min_healthy_ms: MinHealthyOption = None,
    order: OrderOption = "",
    on_failure: OnFailureOption = "",
    domain: WorkDomainOption = None,
    detach: DetachOption = False,
) -> None:
    """Keep N instances of a program running; replaces the LRP of this name.

    Waits until all are up. To change it later: `lrp scale` the number alone, `lrp update` the
    fields that you name, `lrp run` or `lrp apply` everything.
    """
    definition = LrpDefinition(process_guid=name, instances=instances, rootfs=DEFAULT_ROOTFS)
    set_program(definition, image, rootfs, entrypoint, command or [])
    definition.domain = session.domain(domain)
    definition.environment_variables.update(
        environment(env or [], env_file or [], os.environ, session.say)
    )
    definition.ports.extend(port_mapping(each) for each in port or [])
    set_routes(definition, route, publish)
    checks = definition.check_definition
    set_checks(checks, check, check_interval_ms, check_timeout_ms, check_failures)
    set_secrets(definition, secret)
    if memory:
        definition.memory_mb = memory_of(memory)
    set_container(
        definition,
        init,
        read_only,
        shm_size,
        ulimit,
        cap_add,
        cap_drop,
        group_add,
        user,
        userns,
        workdir,
        cpu,
    )
    set_priority(definition, priority, preempt)
    set_mounts(definition, tmpfs, mount, file)
    set_dependencies(definition, depends_on)
    given = policy(max_in_flight, max_unavailable, canaries, min_healthy_ms, order, on_failure)
    if given != UpdatePolicy():
        definition.update.CopyFrom(given)
    await lead_to_exposed_port(session, definition)
    admitted(definition)
    async with session.client() as client:
        stored = [await store(session, client, definition, at=None, cause="diegod lrp run")]
        await watched(session, client, stored, detach=detach)


@verb(app, "apply")
async def apply(
    session: Session,
    file: Annotated[list[str], typer.Argument(metavar="FILE", help='Spec files, or "-".')],
    at: AtOption = None,
    detach: DetachOption = False,
) -> None:
    """Create or replace LRPs by spec files, and wait until the new version runs.

    `lrp apply` replaces the whole definition; `lrp update` changes the fields that you name,
    `lrp scale` the number of instances only. `lrp plan` says beforehand what apply would do.
    """
    definitions = read_lrps(file)
    if at is not None and len(definitions) != 1:
        raise CliError(f"--at is for one LRP, not for {len(definitions)}", USAGE)
    async with session.client() as client:
        stored = await store_each(session, client, definitions, at=at)
        await watched(session, client, stored, detach=detach)


@verb(app, "plan")
async def plan(
    session: Session,
    file: Annotated[list[str], typer.Argument(metavar="FILE", help='Spec files, or "-".')],
    exit_code: Annotated[
        bool, typer.Option("--exit-code", help="End with 10 if apply would change something.")
    ] = False,
) -> int:
    """Say what `lrp apply` of these files would change, and change nothing."""
    definitions = read_lrps(file)
    async with session.client() as client:
        plans = [await lrp_plan_of(client, each) for each in definitions]
    print_plans(session, plans, f"diegod lrp apply {' '.join(file)}")
    refuse(plans)
    return WOULD_CHANGE if exit_code and any(each.changes_something for each in plans) else 0


@verb(app, "update", cls=NameThenOptions, runs_a_program=True)
async def update(
    session: Session,
    name: NameArgument,
    command: Annotated[
        list[str] | None, typer.Argument(metavar="[COMMAND]", help="What to run instead.")
    ] = None,
    image: ImageOption = "",
    rootfs: OtherRootfsOption = "",
    entrypoint: EntryPointOption = None,
    env: EnvOption = None,
    env_file: EnvFileOption = None,
    env_rm: Annotated[
        list[str] | None, typer.Option("--env-rm", metavar="NAME", help="Take it away.")
    ] = None,
    secret: SecretOption = None,
    memory: MemoryOption = "",
    cpu: CpuOption = "",
    priority: PriorityOption = None,
    preempt: PreemptOption = None,
    annotation: Annotated[str | None, typer.Option("--annotation", metavar="TEXT")] = None,
    route: RouteOption = None,
    route_rm: RouteRmOption = None,
    publish: PublishOption = None,
    publish_rm: PublishRmOption = None,
    check: CheckOption = None,
    check_interval_ms: CheckIntervalOption = None,
    check_timeout_ms: CheckTimeoutOption = None,
    check_failures: CheckFailuresOption = None,
    max_in_flight: InFlightOption = None,
    max_unavailable: UnavailableOption = None,
    canaries: CanariesOption = None,
    min_healthy_ms: MinHealthyOption = None,
    order: OrderOption = "",
    on_failure: OnFailureOption = "",
    detach: DetachOption = False,
) -> None:
    """Change the named fields of an LRP's definition; its instances are replaced in its own way,
    unless they don't notice: routes, say.

    For the number of instances: `lrp scale`. To replace the definition by a file: `lrp apply`.
    """
    async with session.client() as client:
        before = (await find(client, name, "diegod lrp update")).desired_lrp
        new = LrpDefinition()
        new.CopyFrom(before.definition)
        new.instances = before.instances
        new.environment_variables.update(
            environment(env or [], env_file or [], os.environ, session.say)
        )
        for gone in env_rm or []:
            _take_away(new, gone)
        set_secrets(new, secret)
        set_program(new, image, rootfs, entrypoint, command or [])
        if memory:
            new.memory_mb = memory_of(memory)
        if cpu:
            new.container.cpu_percent = cpu_percent(cpu)
        set_priority(new, priority, preempt)
        change_routes(new, route, publish, route_rm, publish_rm)
        if annotation is not None:
            new.annotation = annotation
        checks = new.check_definition
        set_checks(checks, check, check_interval_ms, check_timeout_ms, check_failures)
        new.update.MergeFrom(
            policy(max_in_flight, max_unavailable, canaries, min_healthy_ms, order, on_failure)
        )
        _set_order(new.update, order, on_failure, max_unavailable)
        await lead_to_exposed_port(session, new)
        admitted(new)
        revision = before.provenance.revision
        stored = await store(session, client, new, at=revision, cause="diegod lrp update")
        await watched(session, client, [stored], detach=detach)


def _take_away(definition: LrpDefinition, variable: str) -> None:
    if variable not in definition.environment_variables:
        raise CliError(f"--env-rm: {definition.process_guid} has no variable {variable}", USAGE)
    del definition.environment_variables[variable]


def _set_order(
    into: UpdatePolicy, order: str, on_failure: str, max_unavailable: int | None
) -> None:
    """A merge leaves out what is at its first value, and that may be what was asked for."""
    asked = policy(None, None, None, None, order, on_failure)
    if order:
        into.order = asked.order
        if max_unavailable is None:
            into.ClearField("max_unavailable")  # its default is another one for each order
    if on_failure:
        into.on_failure = asked.on_failure
