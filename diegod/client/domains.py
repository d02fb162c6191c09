"""Domains: groups of workloads, with their freshness, quotas, network rules and host names.

A domain is fresh while a client guarantees that its desired state is complete.
"""

from collections.abc import Sequence

from diegod.client.interfaces import Cluster
from diegod.rpc.methods.workloads import DomainApi
from diegod.v1 import domain_pb2, record_pb2
from diegod.v1.definition_pb2 import DomainQuota, EgressRule
from diegod.world import Ids


class Domains:
    """Domain operations, available as `Client.domains`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._ids = ids
        self._timeout_s = timeout_s

    async def upsert(
        self,
        domain: str,
        ttl_s: int = 0,
        cause: str = "",
        *,
        egress_rules: Sequence[EgressRule] | None = None,
        quota: DomainQuota | None = None,
    ) -> record_pb2.Domain:
        """Mark a domain as fresh for `ttl_s` seconds (0: until it is removed), and return it.

        `egress_rules` limits the external destinations that its containers can reach. `quota`
        limits the total resources of its workloads. None leaves either setting unchanged.
        """
        request = domain_pb2.UpsertDomainRequest(
            request_id=self._ids.new_id(), domain=domain, ttl_s=ttl_s, cause=cause
        )
        if egress_rules is not None:
            request.egress.rules.extend(egress_rules)
            request.egress.SetInParent()
        if quota is not None:
            request.quota.CopyFrom(quota)
            request.quota.SetInParent()
        reply = await DomainApi.UPSERT.call(self._cluster, request, self._timeout_s)
        return reply.domain

    async def set_quota(
        self, domain: str, quota: DomainQuota, cause: str = ""
    ) -> record_pb2.Domain:
        """Set the total resource limits of a domain's workloads, and return the domain.

        Its freshness does not change. Fields that `quota` omits use the cluster's settings.
        """
        request = domain_pb2.UpsertDomainRequest(
            request_id=self._ids.new_id(), domain=domain, cause=cause, keep_freshness=True
        )
        request.quota.CopyFrom(quota)
        request.quota.SetInParent()
        reply = await DomainApi.UPSERT.call(self._cluster, request, self._timeout_s)
        return reply.domain

    async def set_jobs(
        self, domain: str, jobs: Sequence[record_pb2.Job], cause: str = ""
    ) -> record_pb2.Domain:
        """Add jobs to a domain or replace them by name, and return the domain.

        If the task of a job succeeds, dependencies on it stay met after its record is deleted.
        The domain's freshness does not change.
        """
        request = domain_pb2.UpsertDomainRequest(
            request_id=self._ids.new_id(),
            domain=domain,
            cause=cause,
            keep_freshness=True,
            jobs=jobs,
        )
        reply = await DomainApi.UPSERT.call(self._cluster, request, self._timeout_s)
        return reply.domain

    async def grant_hostnames(
        self, domain: str, add: Sequence[str] = (), remove: Sequence[str] = (), cause: str = ""
    ) -> record_pb2.Domain:
        """Grant host names to a domain or withdraw grants, and return the domain. Admins only.

        The domain's routes may use a granted name even if another domain does, and no other domain
        can start to use it without a grant of its own.
        """
        request = domain_pb2.UpsertDomainRequest(
            request_id=self._ids.new_id(),
            domain=domain,
            cause=cause,
            keep_freshness=True,
            add_hostnames=add,
            remove_hostnames=remove,
        )
        reply = await DomainApi.UPSERT.call(self._cluster, request, self._timeout_s)
        return reply.domain

    async def isolate(
        self,
        domain: str,
        isolated: bool | None = True,
        cause: str = "",
        *,
        confined: bool | None = None,
    ) -> record_pb2.Domain:
        """Close a domain to the containers of other domains, and return the domain. Admins only.

        False opens it. None isolates it as a new domain is isolated, so that its shared networks
        stay open. True is rejected while a cell cannot enforce isolation.

        `confined=True` also closes all other domains to this domain's containers. False removes
        that restriction, and None leaves it unchanged.
        """
        change = domain_pb2.DomainAccessChange
        isolation = {True: change.ON, False: change.OFF, None: change.DEFAULT}[isolated]
        return await self.set_access(domain, change(isolation=isolation, confined=confined), cause)

    async def allow(
        self,
        from_domain: str,
        to_domain: str,
        service: str = "",
        port: int = 0,
        *,
        remove: bool = False,
        cause: str = "",
    ) -> record_pb2.Domain:
        """Add or remove an allow rule, and return `to_domain`. Admins only.

        The rule lets the containers of `from_domain` connect to `service` (default: every LRP of
        `to_domain`) on `port` (default: the declared ports).
        """
        change = domain_pb2.DomainAccessChange()
        rules = change.remove_rules if remove else change.add_rules
        rules.add(from_domain=from_domain, service=service, port=port)
        return await self.set_access(to_domain, change, cause)

    async def set_access(
        self, domain: str, change: domain_pb2.DomainAccessChange, cause: str = ""
    ) -> record_pb2.Domain:
        """Change a domain's isolation and allow rules atomically, and return the domain."""
        request = domain_pb2.SetDomainAccessRequest(
            request_id=self._ids.new_id(), domain=domain, cause=cause, change=change
        )
        reply = await DomainApi.SET_ACCESS.call(self._cluster, request, self._timeout_s)
        return reply.domain

    async def list(self) -> list[domain_pb2.DomainStatus]:
        """Return every domain that has a record or contains resources, from one revision."""
        reply = await DomainApi.LIST.call(
            self._cluster, domain_pb2.ListDomainsRequest(), self._timeout_s
        )
        return list(reply.domains)

    async def quota(self, domain: str) -> DomainQuota:
        """Return the effective quota of a domain, which does not have to exist."""
        reply = await DomainApi.LIST.call(
            self._cluster, domain_pb2.ListDomainsRequest(), self._timeout_s
        )
        quotas = (each.quota for each in reply.domains if each.domain.domain == domain)
        return next(quotas, reply.default_quota)

    async def remove(self, domain: str, cause: str = "") -> int:
        """Remove a domain's record, so that it is not fresh. Return the revision of the removal."""
        request = domain_pb2.RemoveDomainRequest(
            request_id=self._ids.new_id(), domain=domain, cause=cause
        )
        reply = await DomainApi.REMOVE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def set_maintenance(
        self,
        domain: str,
        hostname: str,
        enabled: bool,
        *,
        path: str = "",
        allow_from: Sequence[str] = (),
        cause: str = "",
    ) -> domain_pb2.SetMaintenanceReply:
        """Turn maintenance mode on or off for a domain's routes of a host name, or for one path.

        Routers answer with status 503, except to the addresses and networks in `allow_from`.
        """
        request = domain_pb2.SetMaintenanceRequest(
            request_id=self._ids.new_id(),
            domain=domain,
            cause=cause,
            hostname=hostname,
            path=path,
            enabled=enabled,
            allow_from=allow_from,
        )
        return await DomainApi.SET_MAINTENANCE.call(self._cluster, request, self._timeout_s)
