"""Cluster-wide settings, such as grants."""

from collections.abc import Sequence
from typing import Any

from diegod.client.interfaces import Cluster
from diegod.v1 import setting_pb2
from diegod.v1.record_pb2 import Setting
from diegod.world import Ids

_SERVICE = "diegod.v1.SettingService"


class ClusterWideSettings:
    """Operations on cluster-wide settings, available as `Client.settings`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def set(
        self,
        key: str,
        values: Sequence[str],
        *,
        domain: str = "",
        cell_ids: Sequence[str] = (),
        cause: str = "",
    ) -> setting_pb2.SetSettingReply:
        """Set a key, and return the result. Grants and path locations are added to the others."""
        request = setting_pb2.SetSettingRequest(
            request_id=self._ids.new_id(),
            key=key,
            domain=domain,
            cell_ids=cell_ids,
            values=values,
            cause=cause,
        )
        reply: setting_pb2.SetSettingReply = await self._call("Set", request)
        return reply

    async def unset(
        self,
        key: str,
        values: Sequence[str] = (),
        *,
        domain: str = "",
        cell_ids: Sequence[str] = (),
        cause: str = "",
    ) -> int:
        """Remove values (default: all) on cells (default: all), and return the revision."""
        request = setting_pb2.UnsetSettingRequest(
            request_id=self._ids.new_id(),
            key=key,
            domain=domain,
            cell_ids=cell_ids,
            values=values,
            cause=cause,
        )
        reply: setting_pb2.UnsetSettingReply = await self._call("Unset", request)
        return reply.revision

    async def list(self, key: str = "") -> list[Setting]:
        """Return the settings of one key, or of all keys, sorted by key, domain and cell."""
        request = setting_pb2.ListSettingsRequest(key=key)
        reply: setting_pb2.ListSettingsReply = await self._call("List", request)
        return list(reply.settings)

    async def rollout(self) -> Sequence[setting_pb2.RoleSettings]:
        """Return whether each role of each machine has applied the keys from `diegod.toml`."""
        request = setting_pb2.GetRolloutRequest()
        reply: setting_pb2.GetRolloutReply = await self._call("GetRollout", request)
        return reply.roles

    async def _call(self, verb: str, request: Any) -> Any:
        return await self._cluster.call(f"{_SERVICE}/{verb}", request, self._timeout_s)
