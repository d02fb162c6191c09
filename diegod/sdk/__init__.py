"""Run containers and deploy services from Python. See docs/python-sdk.md.

    with diegod.sdk.connect() as cluster:
        print(cluster.run("python:3.13", ["python", "-c", "print(1)"], check=True).stdout)

`connect_async` returns the same API for asyncio. For everything else, use `diegod.client`.
"""

from diegod.client import ContextError, DomainError, Reason, SecurityError
from diegod.deploy import events
from diegod.deploy.apps.result import DeployedApp
from diegod.deploy.databases.importing import ImportResult
from diegod.deploy.databases.sessions import DatabaseSession
from diegod.deploy.databases.summary import (
    DatabaseAlarm,
    DatabaseMember,
    DatabaseState,
    DatabaseSummary,
    LocalBackupRange,
    OperationState,
    OperationSummary,
    PrimaryChange,
    RestorablePeriod,
)
from diegod.deploy.volumes.listing import VolumeBackupSummary
from diegod.models.deploy_errors import DeployError
from diegod.sdk.blocking import SyncCluster, SyncForward, SyncProcess, SyncSandbox, connect
from diegod.sdk.cluster import AsyncCluster, connect_async
from diegod.sdk.deployments import DeployedService
from diegod.sdk.errors import (
    CellLostError,
    CommandFailedError,
    NotStartedError,
    StoppedError,
    TimedOutError,
    UnknownOutcomeError,
)
from diegod.sdk.forwards import AsyncForward
from diegod.sdk.results import CommandResult
from diegod.sdk.sandbox import AsyncProcess, AsyncSandbox

__all__ = [
    "AsyncCluster",
    "AsyncForward",
    "AsyncProcess",
    "AsyncSandbox",
    "CellLostError",
    "CommandFailedError",
    "CommandResult",
    "ContextError",
    "DatabaseAlarm",
    "DatabaseMember",
    "DatabaseSession",
    "DatabaseState",
    "DatabaseSummary",
    "DeployError",
    "DeployedApp",
    "DeployedService",
    "DomainError",
    "ImportResult",
    "LocalBackupRange",
    "NotStartedError",
    "OperationState",
    "OperationSummary",
    "PrimaryChange",
    "Reason",
    "RestorablePeriod",
    "SecurityError",
    "StoppedError",
    "SyncCluster",
    "SyncForward",
    "SyncProcess",
    "SyncSandbox",
    "TimedOutError",
    "UnknownOutcomeError",
    "VolumeBackupSummary",
    "connect",
    "connect_async",
    "events",
]
