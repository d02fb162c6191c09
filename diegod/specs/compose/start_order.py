"""Converts `depends_on`, and decides which services are jobs.

A service becomes a task instead of an LRP if another service waits for it to complete, if
`deploy.mode` is a job, or if it has `restart: "no"` and neither ports nor a health check.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.parts import ComposeError, ComposeMap, ComposePart, ComposeText, listed
from diegod.specs.compose.service import ComposeService
from diegod.v1.definition_pb2 import Dependency, TaskDefinition

_STARTED = "service_started"
_HEALTHY = "service_healthy"
_SUCCEEDED = "service_completed_successfully"
_JOB_MODES = ("replicated-job", "global-job")


@dataclass(frozen=True)
class _Wait:
    service: str
    condition: str
    is_required: bool
    part: ComposePart


class StartOrder:
    """The dependencies between the active services of one project."""

    def __init__(
        self, active: Mapping[str, ComposeMap], declared: ComposeMap, log: ConversionReport
    ) -> None:
        """`declared` is the file's `services` section, which includes inactive profiles."""
        self._active = active
        self._declared = declared
        self._log = log
        self._waits: dict[str, list[_Wait]] = {name: [] for name in active}
        for name, fields in active.items():
            with log.refusing(declared.keys[name], f"services.{name}.depends_on"):
                self._waits[name].extend(_depends_on(fields))
        self._awaited = {
            wait.service
            for waits in self._waits.values()
            for wait in waits
            if wait.condition == _SUCCEEDED
        }

    def job_reason(self, name: str) -> str:
        """Return why the service runs as a task, or "" if it is an LRP."""
        if name in self._awaited:
            return "another service waits for it to complete"
        fields = self._active[name]
        deploy, restart = fields.get("deploy"), fields.get("restart")
        mode = deploy.get("mode") if isinstance(deploy, ComposeMap) else None
        if isinstance(mode, ComposeText) and mode.text in _JOB_MODES:
            return "deploy.mode is a job"
        is_once = isinstance(restart, ComposeText) and restart.text in ("no", "false")
        if is_once and not {"ports", "expose", "healthcheck"} & set(fields.members):
            return 'restart is "no" and it has no ports or health check'
        return ""

    def dependencies(
        self, services: Mapping[str, ComposeService]
    ) -> dict[str, tuple[Dependency, ...]]:
        """Return each service's dependencies by service name. `assembly` inserts the guids."""
        return {name: tuple(self._of(services[name], services)) for name in self._waits}

    def _of(
        self, service: ComposeService, services: Mapping[str, ComposeService]
    ) -> Iterator[Dependency]:
        for wait in self._waits[service.name]:
            on, place = wait.service, wait.part.place
            path = f"{service.path}.depends_on.{on}"
            other = services.get(on)
            if other is None:
                is_known = on in self._declared.members
                hint = "is in an inactive profile: add --profile" if is_known else "is not defined"
                if wait.is_required:
                    self._log.add(place, path, Conversion.REFUSED, f"service {on} {hint}")
            elif isinstance(other.definition, TaskDefinition):
                if wait.condition == _SUCCEEDED:
                    yield Dependency(task=on)
                else:
                    found = "a dependency on a task supports only service_completed_successfully"
                    self._log.add(place, path, Conversion.LEFT_OUT, found)
            else:
                if wait.condition == _STARTED and other.definition.HasField("check_definition"):
                    found = f"waits until {on} is healthy, not just started"
                    self._log.add(place, path, Conversion.CHANGED, found)
                yield Dependency(lrp=on)


def _depends_on(fields: ComposeMap) -> Iterator[_Wait]:
    """Raises ComposeError."""
    found = fields.get("depends_on")
    if found is None:
        return
    if not isinstance(found, ComposeMap):
        for each in listed(found):
            yield _Wait(values.text(each), _STARTED, True, each)
        return
    for name, settings in found.members.items():
        condition = required = None
        if isinstance(settings, ComposeMap):
            condition, required = settings.get("condition"), settings.get("required")
        given = values.text(condition) if condition else _STARTED
        if given not in (_STARTED, _HEALTHY, _SUCCEEDED):
            known = f"{_STARTED}, {_HEALTHY}, {_SUCCEEDED}"
            raise ComposeError(f'"{given}" is not one of {known}', settings.place)
        yield _Wait(name, given, values.truth(required) if required else True, settings)
