"""The rules that keep autoscaling from flapping, and from removing instances that are needed."""

from tests.mutants.mutant import Mutant
from tests.mutants.surgery import around, says

_STORY = ("tests/sim/test_autoscaling.py::test_an_lrp_follows_its_load_without_flapping",)


def _latest_only(original, history, window_s):
    return original(history, 0.0)


AUTOSCALING: tuple[Mutant, ...] = (
    Mutant(
        "scale-down-by-the-latest-sample",
        "LRPs",
        "a short dip in the load removes instances",
        around("scheduler.core.autoscaling.history:LoadHistory.peak", _latest_only),
        _STORY,
    ),
    Mutant(
        "silent-router-means-no-requests",
        "LRPs",
        "an LRP is scaled down because its requests are not reported",
        around("raftbbs.api.cluster.ingress:IngressService.missing_request_counts", says("")),
        _STORY,
    ),
    Mutant(
        "silent-cell-means-no-cpu-usage",
        "LRPs",
        "an LRP is scaled down although a cell does not report its CPU usage",
        around("scheduler.core.autoscaling.samples:_cpu_gap", says("")),
        _STORY,
    ),
)
