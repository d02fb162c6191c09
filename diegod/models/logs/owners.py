"""Describes the workload that a log belongs to."""

from diegod.models.databases.servers import tools_version
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.stream_pb2 import LogOwner

COMPOSE_SERVICE_TAG = "compose.service"


def log_owner(workload: LrpDefinition | TaskDefinition | DesiredLrp, index: int = 0) -> LogOwner:
    definition = workload.definition if isinstance(workload, DesiredLrp) else workload
    return LogOwner(
        domain=workload.domain or DEFAULT_DOMAIN,
        process_guid="" if isinstance(workload, TaskDefinition) else workload.process_guid,
        index=index,
        name=name_of(workload),
        app=workload.app,
        service=definition.metric_tags.get(COMPOSE_SERVICE_TAG, ""),
        is_database=tools_version(definition) > 0,
    )
