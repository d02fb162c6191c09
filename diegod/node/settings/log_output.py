"""Configures the log of this process from `[telemetry]`, at its start and after each change."""

import threading
from logging import Handler

from diegod.config.schema import Settings, TelemetrySettings
from diegod.telemetry import logs

_STDERR = "stderr"


class ProcessLog:
    def __init__(self, name: str) -> None:
        self._name = name
        self._target = _STDERR
        self._handler: Handler | None = None
        self._applied: TelemetrySettings | None = None

    def configure(self, settings: Settings) -> str:
        """Return why the target is unusable, or "". The previous target then remains in use."""
        telemetry, previous, problem = settings.telemetry, self._handler, ""
        if telemetry == self._applied:
            return ""
        try:
            self._open(telemetry.log_to)
        except (OSError, ValueError) as error:
            why = getattr(error, "strerror", "") or str(error)
            problem = f'cannot use [telemetry] log_to = "{telemetry.log_to}": {why}'
        self._applied = None if problem else telemetry
        logs.configure(
            telemetry.log_format, telemetry.log_level, self._handler, node=settings.node.id
        )
        if previous is not None and previous is not self._handler:
            threading.Thread(target=previous.close).start()  # it may send its last lines
        return problem

    def _open(self, target: str) -> None:
        if target == _STDERR:
            self._handler = None
        elif target != self._target:
            from diegod.telemetry.log_targets import handler_of

            self._handler = handler_of(target, self._name)
        self._target = target
