"""The SDK's methods for a deployed app. Each does what its `diegod app` command does."""

import shlex
from collections.abc import Mapping, Sequence
from typing import IO

from diegod.deploy.apps.changes import change_variables, scale_app
from diegod.deploy.apps.control import restart_app, start_app, stop_app
from diegod.deploy.apps.one_off import app_task, override_task
from diegod.deploy.lookup.apps import find_app, usable_release
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.definitions import Command, Duration, app_config, megabytes, milliseconds
from diegod.sdk.deployments import DeployedService, deployed_services
from diegod.sdk.errors import checked
from diegod.sdk.results import CommandResult, OutputCollector
from diegod.sdk.tasks import run_task
from diegod.specs.apps.memory import set_memory
from diegod.specs.apps.procfile import WEB


class AppMethods:
    """The methods for apps. Each waits for its result, and raises `DomainError` on failure."""

    _caller: ProgramCaller

    async def app_env(
        self,
        app: str,
        env: Mapping[str, str] | None = None,
        *,
        secrets: Mapping[str, str] | None = None,
        unset: Sequence[str] = (),
        release_command: bool = True,
        allow_5xx: bool = False,
    ) -> dict[str, str]:
        """Deploy any changes as a new release. Return the variables, without those of secrets."""
        client = self._caller.connected
        if env or secrets or unset:
            with self._caller.deploying() as caller:
                await change_variables(
                    caller,
                    client,
                    app,
                    app_config(env, secrets),
                    [unset] if isinstance(unset, str) else unset,
                    with_release_command=release_command,
                    allow_5xx=allow_5xx,
                )
        return dict(usable_release(await find_app(client, app)).config.environment_variables)

    async def app_scale(
        self,
        app: str,
        instances: int | Mapping[str, int] | None = None,
        *,
        process: str = WEB,
        memory: int | str | None = None,
    ) -> list[DeployedService]:
        """Set the instances or the memory of `process`, or of each type in `{"worker": 2}`."""
        if instances in (None, {}) and memory is None:
            raise ValueError("app_scale needs instances or memory")
        counts = instances if isinstance(instances, Mapping) else {process: instances}
        if any(each is not None and each < 0 for each in counts.values()):
            raise ValueError("instances must not be negative")
        caller, limit = self._caller, None if memory is None else megabytes("memory", memory)
        scaled = await scale_app(
            caller, caller.connected, app, counts or {process: None}, memory_mb=limit
        )
        return deployed_services(scaled)

    async def app_restart(self, app: str, *, process: str = "") -> None:
        """Replace the instances without downtime. They get the current values of secrets."""
        await restart_app(self._caller, self._caller.connected, app, process)

    async def app_stop(self, app: str, *, process: str = "") -> None:
        """Stop the instances of one process type or of all, until `app_start`."""
        await stop_app(self._caller, self._caller.connected, app, process)

    async def app_start(self, app: str, *, process: str = "") -> None:
        """Start a stopped app, with its previous numbers of instances."""
        await start_app(self._caller, self._caller.connected, app, process)

    async def app_run(
        self,
        app: str,
        command: Command,
        *,
        process: str = "",
        env: Mapping[str, str] | None = None,
        memory: int | str | None = None,
        user: str = "",
        workdir: str = "",
        timeout: Duration | None = None,
        check: bool = False,
        stdout: IO[bytes] | None = None,
        stderr: IO[bytes] | None = None,
    ) -> CommandResult:
        """As `run`, with the image, variables and secrets of the app's current release.

        A string is a process type or a line for the shell.
        """
        if not command:
            raise ValueError("app_run needs a command")
        words = [command if isinstance(command, str) else shlex.join(command)]
        task = await app_task(self._caller.connected, app, words, process, env or ())
        override_task(task, env or {}, user, workdir)
        if memory is not None:
            set_memory(task, megabytes("memory", memory))
        if timeout is not None:
            task.execution_timeout_ms = milliseconds("timeout", timeout)
        result = await run_task(self._caller, task, OutputCollector(stdout, stderr))
        return checked(result) if check else result
