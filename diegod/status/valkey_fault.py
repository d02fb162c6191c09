"""Recognizes a Valkey server of release 0.5, which skips transactions when it loads its data."""

import shlex
from collections.abc import Iterable, Iterator

from diegod.models.databases.servers import UNBUNDLED_VERSION, tools_version
from diegod.models.definitions.image_volumes import UNSAVED_DATA
from diegod.models.network.workload_names import name_of
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp


def loses_transactions(server: LrpDefinition) -> bool:
    is_valkey = "REDISCLI_AUTH" in (x.environment_variable for x in server.secrets)
    return is_valkey and tools_version(server) == UNBUNDLED_VERSION


def transaction_alarms(lrps: Iterable[DesiredLrp]) -> Iterator[Alarm]:
    """Yield an alarm for each server with the fault. The LRPs must include their definitions.

    Clients derive it, so it also covers a stopped server and a cluster that is not upgraded yet.
    """
    for lrp in lrps:
        if loses_transactions(lrp.definition) and not lrp.removing:
            about = f"{lrp.domain}/{name_of(lrp)}"
            yield Alarm(
                kind=UNSAVED_DATA,
                about=about,
                what=f"database {about} has the Valkey configuration of diegod 0.5, so its next "
                "start loses the writes of transactions and scripts, such as queued jobs",
                fix="update it first, which retains its data",
                command=shlex.join(("diegod", "db", "update", name_of(lrp), "-d", lrp.domain)),
                is_warning=True,
                process_guid=lrp.process_guid,
            )
