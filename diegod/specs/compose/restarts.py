"""Converts `restart` and `deploy.restart_policy`. The latter takes precedence, as in Compose."""

from diegod.models import limits
from diegod.models.lifecycle.docker_restarts import parse_restart, set_restart
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    mapping,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy

_CONDITIONS = {"none": "no", "no": "no", "any": "always", "on-failure": "on-failure"}
_CONDITIONS |= {"always": "always", "unless-stopped": "unless-stopped"}
_POLICY_KEYS = ("condition", "delay", "max_attempts", "window")
_NEVER = ("no", "false")


def set_default_restart(service: ComposeService) -> None:
    """Set the default restart policy. Call this before the fields are read."""
    if isinstance(service.definition, LrpDefinition):
        set_restart(service.definition, "no")


def prevent_repeated_runs(service: ComposeService) -> None:
    """Do not roll back a service that runs once, because its old command would run again."""
    lrp, fields = service.definition, service.fields
    if not isinstance(lrp, LrpDefinition) or lrp.crash_policy.max_restarts != 1:
        return
    if not _is_server(fields) and not _has_failure_action(fields):
        lrp.update.on_failure = UpdatePolicy.PAUSE


def restart(service: ComposeService, part: ComposePart, path: str) -> None:
    text = values.text(part)
    if not text:
        return
    try:
        policy, restarts = parse_restart("no" if text in _NEVER else text)
    except ValueError as error:
        raise ComposeError(str(error), part.place) from None
    deploy = service.fields.get("deploy")
    if not (isinstance(deploy, ComposeMap) and deploy.get("restart_policy")):
        _apply(service, part, path, policy, restarts)


def restart_policy(service: ComposeService, part: ComposePart, path: str) -> None:
    given = mapping(part)
    for name, value in given.members.items():
        if name not in _POLICY_KEYS and not name.startswith("x-"):
            raise ComposeError(f"{name} is not one of {', '.join(_POLICY_KEYS)}", value.place)
    condition, delay, attempts, window = map(given.get, _POLICY_KEYS)
    policy = _CONDITIONS.get(values.text(condition) if condition else "any")
    if policy is None:
        raise ComposeError("condition must be none, on-failure or any", part.place)
    _apply(service, part, path, policy, values.count(attempts) if attempts else 0)
    if not isinstance(service.definition, LrpDefinition):
        return
    crash_policy = service.definition.crash_policy
    if delay:
        crash_policy.immediate_restarts = 0
        crash_policy.backoff_ms = crash_policy.max_backoff_ms = values.time_ms(delay)
    if window:
        crash_policy.reset_after_ms = min(values.time_ms(window), limits.RESET_AFTER_MS_MAX)


def _apply(
    service: ComposeService, part: ComposePart, path: str, policy: str, restarts: int
) -> None:
    if not isinstance(service.definition, LrpDefinition):
        if policy != "no":
            service.left_out(part, path, "a task runs once: `diegod task rerun` runs it again")
        return
    set_restart(service.definition, policy, restarts)


def _has_failure_action(fields: ComposeMap) -> bool:
    part: ComposePart | None = fields
    for key in ("deploy", "update_config", "failure_action"):
        part = part.get(key) if isinstance(part, ComposeMap) else None
    return part is not None


def is_one_shot(fields: ComposeMap) -> bool:
    """Whether a service has an explicit `restart: "no"`, and does not look like a server."""
    given = fields.get("restart")
    is_never = isinstance(given, ComposeText) and given.text in _NEVER
    return is_never and not _is_server(fields)


def _is_server(fields: ComposeMap) -> bool:
    return bool({"ports", "expose", "healthcheck"} & set(fields.members))


RESTART_FIELDS: dict[str, ServiceFieldReader] = {"restart": restart}
