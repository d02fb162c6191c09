"""The session of one command: its output settings, messages and connection to the cluster."""

import os
import re
import shlex
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import NO_ANSWER, REFUSED, CliError
from diegod.cli.terminal.meter import Meter
from diegod.cli.terminal.progress import ProgressLines
from diegod.deploy import events
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.security.errors import SecurityError
from diegod.world import Clock, SystemClock

if TYPE_CHECKING:  # each takes a moment to import, and `diegod --help` needs none of it
    from diegod.client import Client
    from diegod.config.contexts import ClusterTarget, TlsFiles

#: The default timeout of a command's requests.
TIMEOUT_S = 5.0
#: The timeout of a command's later calls: the cluster has responded once, but may be busy.
BUSY_TIMEOUT_S = 60.0
_PROBE_S = 2.0
#: The start of a command for the selected cluster. Others, such as `doctor`, may be for a server.
_SUGGESTION = re.compile(
    r"(?<![\w/-])(?<!sudo )diegod(?= (app|cell|compose|db|domain|exec|explain|image|logs|lrp|ps"
    r"|push|route|secret|status|task|volume)\b(?![^.\n]* --context))"
)


class Output(StrEnum):
    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"
    NAME = "name"


@dataclass
class Invocation:
    """Details of the running command, for the outermost error handler."""

    arguments: Sequence[str] = ()  # the command line, without `diegod`
    debug: bool = False
    passes_status: bool = False  # exit with the container's status; own failures are 125
    expiry_checked: bool = False  # a command may open several clients, but warns only once
    progress: ProgressLines = field(default_factory=ProgressLines)
    cli: str = "diegod"  # see `Caller.cli`

    def with_context(self, message: str) -> str:
        """Add `--context` to suggested commands, including those that the cluster generated."""
        return _SUGGESTION.sub(lambda _: self.cli, message) if self.cli != "diegod" else message


@dataclass(frozen=True)
class Session(Caller):
    """The state of one running command, built from its common options."""

    output: Output = Output.TABLE
    context: str | None = None
    timeout_s: float = TIMEOUT_S
    quiet: bool = False
    verbose: bool = False
    shares_screen: bool = False  # logs are printed at the same time, so no line can be rewritten
    no_color: bool = False
    selected_domain: str | None = None  # of -d; it replaces the context's domain
    invocation: Invocation = field(default_factory=Invocation)
    environ: Mapping[str, str] = field(default_factory=lambda: os.environ)
    clock: Clock = field(default_factory=SystemClock)

    @property
    def target(self) -> "ClusterTarget":
        from diegod.config.contexts import resolve

        target = resolve(self.environ, self.context)
        domain = self.selected_domain
        return target if domain is None else replace(target, domain=FlaggedDomain(domain))

    @property
    def cli(self) -> str:
        return f"diegod --context {shlex.quote(self.context)}" if self.context else "diegod"

    @property
    def uses_credentials(self) -> bool:
        """Whether DIEGOD_CREDENTIALS selects the cluster."""
        return "DIEGOD_CREDENTIALS" in self.environ and not self.context

    def require_tls_files(self) -> "TlsFiles":
        """Return the user's certificate files, for a command that cannot use a credential."""
        from diegod.config.contexts import TlsFiles

        tls = self.target.tls
        if not isinstance(tls, TlsFiles):
            message = "this command cannot use DIEGOD_CREDENTIALS. Unset it, or specify --context"
            raise CliError(message, REFUSED)
        return tls

    def note_direct_access(self, who: str) -> None:
        """Warn that `who` needs the API's port, which this context avoids with an SSH tunnel."""
        if self.target.ssh:
            self.warn(
                f"warning: your context connects through SSH, but {who} needs TCP access to "
                f"{self.target.addresses[0]}. Allow that port in the firewalls"
            )

    @property
    def colored(self) -> bool:
        """Whether stdout is a terminal on which colour is allowed."""
        environ = self.environ
        plain = environ.get("NO_COLOR") or environ.get("CI") or environ.get("TERM") == "dumb"
        return sys.stdout.isatty() and not (self.no_color or plain)

    def domain(self, flag: str | None) -> str:
        """The flag's domain, else the environment's or the context's; "" for none."""
        return flag if flag is not None else self.target.domain

    def say(self, message: str) -> None:
        """Print a message to stderr, unless -q is set."""
        if not self.quiet:
            self.invocation.progress.say(self.invocation.with_context(message))

    @cached_property
    def meter(self) -> Meter:
        return Meter(quiet=self.quiet)

    def report(self, event: events.DeployEvent) -> None:
        if isinstance(event, events.UploadProgress):
            self.meter.show(event.text)
        elif isinstance(event, events.BuildOutput):
            if event.is_local or not self.quiet:
                print(event.text, end="", file=sys.stderr, flush=True)
        elif isinstance(event, events.StepStarted):
            self.say(f"-----> {one_line(event.text)}")
        elif isinstance(event, events.StepDetail):
            self.say(f"       {one_line(event.text)}")
        elif isinstance(event, events.WorkloadStatus):
            self._show(event.name, event.text, is_over=event.is_over, has_failed=event.has_failed)
        elif isinstance(event, events.WorkloadReady):
            self._show(event.name, event.text, is_over=True)
        elif not event.text or self.quiet:
            pass
        elif isinstance(event, events.InternalStep | events.InstanceProgress) and self._hides(
            event
        ):
            self.invocation.progress.remember(event.name, event.text)
        else:
            self.meter.show("")
            self.say(event.text)

    def _hides(self, event: events.InternalStep | events.InstanceProgress) -> bool:
        is_urgent = isinstance(event, events.InstanceProgress) and event.needs_attention
        return not (self.verbose or is_urgent)

    def _show(self, name: str, text: str, *, is_over: bool, has_failed: bool = False) -> None:
        is_plain = self.environ.get("CI") or self.environ.get("TERM") == "dumb"
        is_plain = is_plain or self.verbose or self.shares_screen or sys.platform == "win32"
        if not self.quiet:
            self.invocation.progress.update(
                name,
                text,
                self.clock.monotonic(),
                is_over=is_over,
                has_failed=has_failed,
                in_place=sys.stderr.isatty() and not is_plain,
            )

    @asynccontextmanager
    async def client(self) -> AsyncIterator["Client"]:
        """Yield a client for the cluster. If no member responds, diagnose the cause."""
        async with self._client_of(self.target) as client:
            yield client

    def patient(self, client: "Client") -> "Client":
        """Return a client with the timeout for later calls. A non-default timeout is retained."""
        return client.with_timeout(BUSY_TIMEOUT_S) if self.timeout_s == TIMEOUT_S else client

    @asynccontextmanager
    async def client_at(self, address: str) -> AsyncIterator["Client"]:
        """Connect to one specific member, without falling back to another."""
        async with self.client() as client:
            connection = replace(client.connection, cluster=client.connection.member(address))
            yield client.over(connection, domain=self.target.domain, timeout_s=self.timeout_s)

    @asynccontextmanager
    async def _client_of(self, target: "ClusterTarget") -> AsyncIterator["Client"]:
        client = open_client(target, self.timeout_s)
        if self.uses_credentials and not self.invocation.expiry_checked:
            self.invocation.expiry_checked = True
            for line in client.connection.endings():
                self.say(f"warning: {line}")
        try:
            if tunnel := client.connection.tunnel:  # ssh may prompt, so no call's timeout applies
                await tunnel.address()
            yield client
        except DomainError as error:
            if error.reason in (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME):
                raise await _explained(client, error, self.environ) from error
            raise
        finally:
            await client.close()


def open_client(target: "ClusterTarget", timeout_s: float) -> "Client":
    """Create a client for this cluster. An invalid certificate is detected here."""
    from diegod.client import Client
    from diegod.client.connect import connect

    try:
        connection = connect(target)
    except SecurityError as error:
        raise CliError(error.message, NO_ANSWER) from error
    return Client.over(connection, domain=target.domain, timeout_s=timeout_s)


async def _explained(
    client: "Client", error: DomainError, environ: Mapping[str, str]
) -> DomainError | CliError:
    """Probe each address with TLS to find out why the call failed, which gRPC does not report."""
    from diegod.config.this_machine import moved_machine_hint
    from diegod.security.diagnosis import Kind

    silent = (Kind.NOTHING_LISTENS, Kind.UNREACHABLE, Kind.TIMED_OUT)
    found = await client.connection.diagnose(_PROBE_S)
    if not found or any(each.kind is Kind.WORKS for each in found):
        return error
    if moved := moved_machine_hint(environ, client.connection.addresses):
        return CliError(moved, NO_ANSWER)
    for each in found:
        if each.kind not in silent:
            return CliError(each.line, NO_ANSWER)
    if len(found) == 1:
        return CliError(found[0].line, NO_ANSWER)
    tried = ", ".join(each.summary or each.line for each in found)
    hint = "Check that the cluster is running, or run diegod doctor"
    return CliError(f"no answer from {tried}. {hint}", NO_ANSWER)
