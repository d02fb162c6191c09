"""Translates the instance guids in access logs to names such as web/0. Pure."""

from collections import OrderedDict
from collections.abc import Sequence

from diegod.contracts.routes import ServicePort
from diegod.router.table_changes import changed_ports, instance_guids

#: Lines outlive their instances, so this many names of removed instances are retained.
_FORMER_MAX = 10_000


class InstanceNames:
    def __init__(self) -> None:
        self._ports: Sequence[ServicePort] = ()
        self._current: dict[str, tuple[str, int]] = {}  # with the number of its ports
        self._former: OrderedDict[str, str] = OrderedDict()

    def name_of(self, guid: str) -> str:
        return self._current[guid][0] if guid in self._current else self._former.get(guid, "")

    def lrp_of(self, guid: str) -> str:
        return self.name_of(guid).rpartition("/")[0]

    def follow(self, ports: Sequence[ServicePort]) -> None:
        removed, added = changed_ports(self._ports, ports)
        self._ports = ports
        for port in added:
            for each in port.targets:
                _, count = self._current.get(each.instance_guid, ("", 0))
                self._current[each.instance_guid] = f"{port.process_guid}/{each.index}", count + 1
        for guid in instance_guids(removed):
            name, count = self._current.pop(guid)
            if count > 1:
                self._current[guid] = name, count - 1
            else:
                self._former[guid] = name
        while len(self._former) > _FORMER_MAX:
            self._former.popitem(last=False)
