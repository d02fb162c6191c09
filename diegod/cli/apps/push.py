"""`diegod push`: builds a source directory on the cluster and deploys the result."""

from diegod.cli.terminal.errors import CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb

app = single()


@verb(app, "push")
async def push(session: Session) -> None:
    """Build and deploy an app from its source code."""
    raise CliError("diegod push is not implemented yet")
