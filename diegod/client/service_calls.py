"""Adds a request ID and the client's timeout to each call of a service."""

from dataclasses import dataclass
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.world import Ids


@dataclass(frozen=True)
class ServiceCalls:
    cluster: Cluster
    ids: Ids
    min_timeout_s: float

    async def call(self, name: str, request: Any, timeout_s: float | None = None) -> Any:
        if hasattr(request, "request_id") and not request.request_id:
            request.request_id = self.ids.new_id()
        return await self.cluster.call(name, request, max(timeout_s or 0, self.min_timeout_s))
