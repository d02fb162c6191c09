"""A port on this machine's loopback address that is forwarded to a sandbox or a database."""

import asyncio
import socket
from contextlib import AsyncExitStack

from diegod.deploy.forwarding.relay import PortForwarder
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.errors import DomainError
from diegod.sdk.connection import ProgramCaller


class AsyncForward:
    """A forwarded local port.

    It accepts connections until it, its sandbox or the cluster's connection is closed.
    """

    def __init__(
        self,
        caller: ProgramCaller,
        forwarder: PortForwarder,
        port: int,
        local_port: int,
        resources: AsyncExitStack | None = None,
    ) -> None:
        """It takes the `resources` over, and closes them with the port."""
        self.host = "127.0.0.1"
        listener = socket.create_server((self.host, local_port))
        self.port: int = listener.getsockname()[1]
        self.url = f"http://{self.host}:{self.port}"
        self._resources = (resources or AsyncExitStack()).pop_all()

        async def serve() -> None:
            try:
                async with self._resources:
                    await forwarder.run([(listener, port)])
            except* DomainError as errors:
                caller.warn(f"the forward to port {port} has stopped: {errors.exceptions[0]}")

        self._serving = asyncio.create_task(serve())
        self._serving.add_done_callback(lambda _: listener.close())
        self._serving.add_done_callback(caller.forwards.discard)
        caller.forwards.add(self._serving)

    async def close(self) -> None:
        """Close the local port, and reset its connections."""
        await cancel_all(self._serving)
        await self._resources.aclose()  # if the task was cancelled before it started
