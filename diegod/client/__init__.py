"""The Python client for a diegod cluster. The command line is built on it.

    async with Client.from_context() as cluster:              # or Client(addresses, tls_dir)
        task = await cluster.tasks.run(rootfs="preloaded:busybox", argv=["echo", "hi"])
        print(task.exit_status, await cluster.logs(task).text())

Methods take and return the protobuf messages of `diegod.v1`. A failed call raises `DomainError`,
whose `reason` is a `Reason`. Its subclass `NoResponseError` means that no member responded in time.
Creating a client raises `ContextError` if no usable cluster is configured, or `SecurityError` if
the user's certificate cannot be used.

Methods that change the cluster accept `cause`, a free-text reason that is recorded with the change.
A revision is a position in the cluster's history; it increases with every change.

Does not belong here: printing, exit statuses and files (`diegod.cli`).
"""

from diegod.client.app_locks import AppLockLostError, HeldAppLock
from diegod.client.client import Client
from diegod.client.interfaces import NoResponseError
from diegod.client.logs import Logs
from diegod.client.remote_program import RemoteProgram
from diegod.config.errors import ContextError
from diegod.models.errors import DomainError, Problem, Reason
from diegod.security.errors import SecurityError

__all__ = [
    "AppLockLostError",
    "Client",
    "ContextError",
    "DomainError",
    "HeldAppLock",
    "Logs",
    "NoResponseError",
    "Problem",
    "Reason",
    "RemoteProgram",
    "SecurityError",
]
