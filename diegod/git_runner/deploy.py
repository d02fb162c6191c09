"""The task that deploys one commit. Its output is the deployment's log."""

import asyncio
import os
import sys
from contextlib import AbstractAsyncContextManager, nullcontext
from pathlib import Path
from tempfile import gettempdir

from diegod.client import Client
from diegod.client.connect import connect
from diegod.config.contexts import resolve
from diegod.config.credentials_variable import VARIABLE
from diegod.deploy import events
from diegod.deploy.apps.builder_grant import NoBuilderError
from diegod.deploy.apps.resources import NeedsOperatorError
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.git_runner.checkout import Checkout, remove_escaping_links
from diegod.git_runner.git import GitError
from diegod.git_runner.job import job_target, push_checkout, wider_source
from diegod.models.definitions.features import API_SOCKET_PATH
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.status.failure_cause import failure_cause
from diegod.v1.app_pb2 import GitCommit
from diegod.v1.git_pb2 import GitDeployment, GitResult
from diegod.world import SystemClock

#: A call outlasts the election of a new leader, and a restart of the cell's agent.
_TIMEOUT_S = 60.0


class _LoggingCaller(Caller):
    def __init__(self, client: Client) -> None:
        self.clock, self.environ, self._client = SystemClock(), {}, client
        self._last_note = ""

    def report(self, event: events.DeployEvent) -> None:
        match event:
            case events.BuildOutput():
                sys.stdout.write(event.text)
            case events.StepStarted():
                sys.stdout.write(f"-----> {one_line(event.text)}\n")
            case events.UploadProgress() | events.InternalStep():
                pass
            case _ if event.text not in ("", self._last_note):
                self._last_note = event.text
                sys.stdout.write(f"       {one_line(event.text)}\n")

    def shown_command(self, command: str) -> str:
        """Readers see a deployment's log."""
        return command and "(hidden)"

    def client(self) -> AbstractAsyncContextManager[Client]:
        return nullcontext(self._client)

    def patient(self, client: Client) -> Client:
        return client


async def _deploy(caller: Caller, client: Client) -> GitResult:
    job = await client.git.job()
    checkout = Checkout(job, Path(gettempdir(), job.app))
    branch = job.source.branch or "the default branch"
    caller.report(events.StepStarted(f"Fetching {branch} from {job.remote.url}"))
    commit = await checkout.start()
    if commit.id != job.commit:
        caller.note(f"{job.commit[:7]} is not deployed, because {commit.id[:7]} has replaced it")
        return GitResult(state=GitDeployment.SUPERSEDED)
    await client.git.report(commit=commit)
    caller.note(f"{commit.id[:7]} {commit.subject} ({commit.author})")
    if (changed := await _changed_app(caller, checkout, commit)) is None:
        caller.note(f"nothing is deployed, because {job.source.path} has not changed")
        return GitResult(state=GitDeployment.UNCHANGED)
    target, tree = changed
    await client.git.report(result=GitResult(tree=tree))
    app = await push_checkout(caller, client, job, target, commit)
    return GitResult(state=GitDeployment.DEPLOYED, release=app.release, urls=app.urls)


async def _changed_app(
    caller: Caller, checkout: Checkout, commit: GitCommit
) -> tuple[PushTarget, str] | None:
    """Complete the checkout. Return the app and its source's hash, unless that is unchanged."""
    job = checkout.job
    if commit.tree == job.unchanged_tree:
        return None
    _remove_links(caller, checkout)
    os.chdir(checkout.directory)  # messages then name files as the repository does
    target = job_target(caller, job, Path(job.source.path))
    if (wider := wider_source(job, target)) is None:
        return target, commit.tree
    if (tree := await asyncio.to_thread(checkout.tree_hash, *wider)) == job.unchanged_tree:
        return None
    await asyncio.to_thread(checkout.widen, wider[0])
    _remove_links(caller, checkout)
    return target, tree


def _remove_links(caller: Caller, checkout: Checkout) -> None:
    for link in remove_escaping_links(checkout.directory):
        caller.note(f"note: the link {link} is omitted, because it points outside the repository")


def _failure(error: DeployError) -> GitResult:
    sys.stdout.writelines(f"{one_line(x)}\n" for x in (*error.details, f"error: {error.message}"))
    if error.reason is Reason.INVALID_REQUEST:
        cause = next(iter(error.details), "")  # the first problem of a file
    else:  # the lines of a log start with the instance's name
        cause = failure_cause("\n".join(each.split(" | ", 1)[-1] for each in error.details))
    excerpt = f" [{cause}]" if cause else ""
    return GitResult(
        state=GitDeployment.FAILED,
        failure_reason=one_line(error.message + excerpt),
        needs_builder=isinstance(error, NoBuilderError),
        needs=error.needs if isinstance(error, NeedsOperatorError) else None,
    )


async def main() -> int:
    target = resolve({VARIABLE: os.environ.pop(VARIABLE)})
    connection = connect(target, socket=API_SOCKET_PATH)
    domain = FlaggedDomain(target.domain)  # the commands in hints then have -d
    async with Client.over(connection, domain=domain, timeout_s=_TIMEOUT_S) as client:
        caller = _LoggingCaller(client)
        try:
            result = await _deploy(caller, client)
        except GitError as error:
            why = f"cannot check out the commit: {error}"
            result = _failure(DeployError(Reason.FAILED, why))
        except DomainError as error:
            result = _failure(as_deploy_error(error))
        try:
            await client.git.report(result=result)
        except DomainError as error:
            caller.note(f"cannot report the result: {error.message}")
    return int(result.state == GitDeployment.FAILED)


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
