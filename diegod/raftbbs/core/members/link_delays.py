"""Finds the machines whose network links are congested, from the round-trip times to them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from statistics import median

from diegod.v1.cluster_pb2 import Alarm

ROUND_S = 10.0
_DELAY_S_MAX = 0.1
_ROUNDS = 5
#: Added to the usual time in each round, so that a longer route is accepted after about a day.
_DRIFT_S = 1e-5


@dataclass(frozen=True)
class _Path:
    usual_s: float = inf
    delay_s: float = 0.0  # how much longer than usual a round trip takes
    slow_rounds: int = 0


class LinkDelays:
    def __init__(self) -> None:
        self._paths: dict[str, _Path] = {}

    def record(self, round_trips: Mapping[str, Sequence[tuple[float, float]]]) -> None:
        """Record a round: the recent and the shortest time of each connection, by IP address."""
        before, self._paths = self._paths, {}
        for ip, times in round_trips.items():
            path = before.get(ip, _Path())
            usual_s = min(path.usual_s + _DRIFT_S, *(shortest for _, shortest in times))
            delay_s = median(recent for recent, _ in times) - usual_s
            slow_rounds = path.slow_rounds + 1 if delay_s > _DELAY_S_MAX else 0
            self._paths[ip] = _Path(usual_s, delay_s, slow_rounds)

    @property
    def has_slow_path(self) -> bool:
        return any(each.slow_rounds >= _ROUNDS for each in self._paths.values())

    def alarms(self, own_id: str, machines: Mapping[str, str]) -> list[Alarm]:
        """`machines` maps IP addresses to names. Other addresses belong to clients.

        A slow path has two ends. The peer is named only if the path to a third machine is fast.
        """
        paths = {machines[ip]: each for ip, each in self._paths.items() if ip in machines}
        paths.pop(own_id, None)
        slow = sorted(name for name, each in paths.items() if each.slow_rounds >= _ROUNDS)
        if not any(each.delay_s < _DELAY_S_MAX / 2 for each in paths.values()):
            slow = [own_id] if len(slow) > 1 else []
        return [*map(_alarm, slow)]


def _alarm(name: str) -> Alarm:
    """Return a warning, because the cluster works over such a link. All members use this text."""
    return Alarm(
        kind="slow_link",
        about=f"machine/{name}",
        what=f"the network link of {name} is slow: packets wait more than {_DELAY_S_MAX:g} s",
        fix=f"stop or limit large transfers on {name}, and check its link speed and traffic limits",
        is_warning=True,
    )
