"""Describes what a first push of a directory would do. It does not use the cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from diegod.builders.base_images import plan_images, tool_images
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.container_data import with_data_volumes
from diegod.deploy.apps.originals import as_copy
from diegod.deploy.apps.preparation import PreparedPush, prepare_push
from diegod.deploy.apps.resources import plan_resources
from diegod.deploy.apps.targets import PushTarget
from diegod.engines.builtin import DEFAULT_ENGINE
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.release_rules import config_problems
from diegod.specs.apps.bindings import BindingRequest, has_variable
from diegod.specs.apps.config import commands_of
from diegod.v1.app_pb2 import AppConfig


@dataclass(frozen=True, kw_only=True)
class PushPlan:
    """The fields are the keys of `diegod push --dry-run -o json`."""

    app: str
    builder: str
    reason: str
    summary: str
    versions: Mapping[str, str]  # the images, by use: "build", "run" or the name of a tool
    system_packages: Sequence[str]
    processes: Mapping[str, str]
    files: int
    size_bytes: int
    notes: Sequence[str]
    databases: Sequence[str]


def plan_push(
    target: PushTarget,
    flags: AppConfig,
    unset: Sequence[str],
    bindings: Sequence[BindingRequest] = (),
    *,
    expires: bool = False,
) -> PushPlan:
    """Plan a first push. Raise DeployError if it would stop before the upload."""
    notes: list[str] = []
    if target.is_copy:
        target, notes = as_copy(target, AppConfig(), flags)
        why = f"{target.name} then gets the protection of its routes"
        notes.insert(0, f"This assumes that the app {target.original} exists. {why}.")
    # The engines are unknown here. The builder's notes assume that one database is PostgreSQL.
    declared = {each.name for each in (target.manifest or AppConfig()).databases}
    others = [
        each for each in bindings if not (each.database in declared or (declared and each.place))
    ]
    primary = [x for x in others if x.variable in ("", DEFAULT_ENGINE.variable)]
    assumed = [replace(each, engine=DEFAULT_ENGINE, scheme="") for each in primary[:1]]
    if any(has_variable(x, DEFAULT_ENGINE.variable) for x in (flags, target.manifest or flags)):
        assumed = []
    added = plan_resources(target, None, flags, unset, assumed, {})
    prepared = prepare_push(target, None, added.flags, unset, bindings=added.bindings)
    prepared = with_data_volumes(prepared, target.name, "", expires=expires)
    notes += (*prepared.notes, *added.notes)
    if problems := [str(each) for each in config_problems("config", prepared.config)]:
        raise DeployError(Reason.INVALID_REQUEST, "the app cannot be deployed", problems)
    plan, source = prepared.plan, prepared.source
    return PushPlan(
        app=target.name,
        builder=prepared.builder,
        reason=prepared.reason,
        summary=plan.summary if plan else target.image or "Dockerfile",
        versions=_images(prepared),
        system_packages=list(plan.system_packages) if plan else [],
        processes=commands_of(prepared.config),
        files=len(source.paths()) if source else 0,
        size_bytes=source.size if source else 0,
        notes=notes,
        databases=[*dict.fromkeys(each.database for each in (*bindings, *added.bindings))],
    )


def _images(prepared: PreparedPush) -> dict[str, str]:
    if prepared.plan is None:
        return {}
    try:
        build, run = plan_images(prepared.plan, {}, prepared.config.build.base_image)
    except BuildError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    images = {"build": build, **tool_images(prepared.plan, {}), "run": run}
    return {use: rootfs.removeprefix("docker://") for use, rootfs in images.items()}
