"""Finds names that several LRPs or domains hold at once, for the warnings of `status`.

Only an admin can create a collision. An upgraded cluster may also have collisions that other users
created under an earlier release. Names that collide keep working.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from diegod.models.network import claims
from diegod.models.network.services import ZONE, automatic_names, names
from diegod.v1.cluster_pb2 import NameCollision
from diegod.v1.record_pb2 import DesiredLrp, Domain

#: Kind, name, and the domain within which it must be unique.
_Key = tuple["NameCollision.Kind.ValueType", str, str]


class Collisions:
    """A collector of name collisions. Call `note` for every LRP, then read the results."""

    def __init__(self, router_domains: Iterable[str]) -> None:
        self._router_domains = sorted({each for each in router_domains if each})
        self._lrps: defaultdict[_Key, list[str]] = defaultdict(list)
        self._routed: defaultdict[str, set[str]] = defaultdict(set)  # host name -> domains
        self._automatic: defaultdict[str, set[str]] = defaultdict(set)

    def note(self, row: DesiredLrp) -> None:
        if row.removing:
            return
        guid = row.process_guid
        for name in names(guid, row.domain)[:1]:
            self._lrps[NameCollision.DNS_NAME, f"{name}.{ZONE}", row.domain.lower()].append(guid)
        for name in dict.fromkeys(claims.variables_of(row)):
            self._lrps[NameCollision.VARIABLE, name, row.domain].append(guid)
        for route in row.routes.http:
            self._routed[route.hostname].add(row.domain)
        for domain in self._router_domains if row.ports else ():
            for name in automatic_names(guid, row.name, row.domain):
                self._automatic[f"{name}.{domain}"].add(row.domain)

    def of_lrps(self) -> Iterator[NameCollision]:
        """Yield each DNS name and environment variable that several LRPs share.

        Such a name resolves to only one of the LRPs.
        """
        for (kind, name, _), guids in sorted(self._lrps.items()):
            if len(guids) > 1:
                yield NameCollision(kind=kind, name=name, holders=guids)

    def of_hosts(self, domains: Iterable[Domain]) -> Iterator[NameCollision]:
        """Yield each host name that is served by several domains to which it was not granted."""
        granted = {row.domain: frozenset(row.hostnames) for row in domains}
        for hostname, routed in sorted(self._routed.items()):
            wildcard = claims.wildcard_over(hostname)
            serving = routed.union(
                self._automatic.get(hostname, ()), self._routed.get(wildcard, ())
            )
            lacking = [d for d in serving if not {hostname, wildcard} & granted.get(d, frozenset())]
            if len(lacking) > 1:
                yield NameCollision(
                    kind=NameCollision.HOST_NAME, name=hostname, holders=sorted(lacking)
                )
