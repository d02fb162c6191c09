"""Secrets: confidential values for containers. The API never returns the values to clients."""

from collections.abc import Mapping, Sequence

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.resources import SecretApi
from diegod.v1 import secret_pb2
from diegod.world import Ids


class Secrets:
    """Secret operations, available as `Client.secrets`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def set(
        self,
        name: str,
        values: Mapping[str, bytes],
        *,
        domain: str = "",
        removed_keys: Sequence[str] = (),
        expected_version: int | None = None,
        copied_from: str = "",
        copied_keys: Sequence[str] = (),
        cause: str = "",
    ) -> secret_pb2.SetSecretReply:
        """Store a new version of a secret, and return the result.

        Keys that appear in neither `values` nor `removed_keys` keep their values. Another
        version than `expected_version` is a conflict; 0 means a new secret. The keys in
        `copied_keys` get their values from the domain's secret `copied_from`.
        """
        request = secret_pb2.SetSecretRequest(
            request_id=self._ids.new_id(),
            domain=domain,
            name=name,
            values=values,
            removed_keys=removed_keys,
            expected_version=expected_version,
            copied_from=copied_from,
            copied_keys=copied_keys,
            cause=cause,
        )
        return await SecretApi.SET.call(self._cluster, request, self._timeout_s)

    async def versions(self, name: str, *, domain: str = "") -> list[secret_pb2.Secret]:
        """Return the retained versions of a secret, newest first, without their values."""
        request = secret_pb2.GetSecretRequest(domain=domain, name=name)
        reply = await SecretApi.GET.call(self._cluster, request, self._timeout_s)
        return list(reply.versions)

    async def list(self, *, domain: str = "") -> list[secret_pb2.Secret]:
        """Return the latest version of each secret in `domain`, or in all domains by default."""
        request = secret_pb2.ListSecretsRequest(domain=domain)
        reply = await SecretApi.LIST.call(self._cluster, request, self._timeout_s)
        return list(reply.secrets)

    async def remove(self, name: str, *, domain: str = "", cause: str = "") -> int:
        """Remove a secret. Return the revision of the removal."""
        request = secret_pb2.RemoveSecretRequest(
            request_id=self._ids.new_id(), domain=domain, name=name, cause=cause
        )
        reply = await SecretApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision
