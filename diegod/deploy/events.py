"""The events that a deployment reports. Branch on their types and fields; `text` is for users."""

from dataclasses import dataclass


@dataclass(frozen=True)
class DeployEvent:
    """A message about the progress, and the base class of all events."""

    text: str  # empty if the event needs no message


@dataclass(frozen=True)
class DeployWarning(DeployEvent):
    """The deployment continues, but its result may not be what you expect."""


@dataclass(frozen=True)
class StepStarted(DeployEvent):
    """A push has reached its next step, such as the build or the rollout."""


@dataclass(frozen=True)
class StepDetail(DeployEvent):
    """A detail of the current step."""


@dataclass(frozen=True)
class WorkloadStatus(DeployEvent):
    """The state of a service or a job has changed. It has no text if the wait was interrupted."""

    name: str
    is_over: bool = False  # it is the last one
    has_failed: bool = False


@dataclass(frozen=True)
class InternalStep(DeployEvent):
    """A step that the command line shows only with --verbose, or when the workload fails."""

    name: str = ""  # of the workload, if it is about one


@dataclass(frozen=True)
class DocumentStored(DeployEvent):
    """The cluster has stored a document, or already had the same one."""

    kind: str  # as in a spec file, such as "lrp" or "volume"
    name: str
    is_changed: bool


@dataclass(frozen=True)
class InstanceProgress(DeployEvent):
    """An instance has started, crashed or stopped, or is slow to do so."""

    lrp: str  # its guid
    name: str = ""  # of the LRP
    needs_attention: bool = False  # the instance is slow, or cannot be reached


@dataclass(frozen=True)
class WorkloadReady(DeployEvent):
    """The instances of an LRP are running, or a job has succeeded."""

    name: str


@dataclass(frozen=True)
class UploadProgress(DeployEvent):
    """Part of an image or of local files has been sent. The last event has `is_over` set."""

    sent_bytes: int = 0
    total_bytes: int = 0
    is_over: bool = False


@dataclass(frozen=True)
class BuildOutput(DeployEvent):
    """Output of a build or of another task. `text` need not end at a line break."""

    is_local: bool = False  # the build runs on this machine, so the cluster has no log of it
