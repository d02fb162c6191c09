"""Assigns tests to workers, and decides which tests start first.

- The tests of a file run sequentially in one worker, and share their fixtures.
- Slow tests that share nothing are assigned individually to any free worker.
- Clusters and containers have unique names and ignore all others, so they can run concurrently.
  `TOGETHER` lists the files that must still share a worker.

The rules use paths, because the process that distributes the tests knows nothing else about them.
(xdist's own `loadgroup` does not work with pytest 9.2: it sets an attribute that is no longer
read.)
"""

import re
from itertools import chain

from xdist.scheduler import LoadScopeScheduling

from tools.testing.suites import CI

#: Path prefixes, slowest first, so that the run does not end with one worker on a slow file.
LONG = (
    "tests/packages/test_host_faults.py",
    "tests/packages/test_rebuild.py",
    "tests/push/",
    "tests/databases/",
    "tests/packages/test_rented_server.py",
    "tests/packages/",
    "tests/ingress/",
    "tests/compose/cases/",
    "tests/compose/",
    "tests/windows/",
    "plugins/docker/tests/test_dev.py",
    "tests/cluster/workloads/test_callbacks.py",
    "tests/stress/chaos/",
    "tests/stress/storm/",
    "tests/cluster/",
    "tests/repo/test_docs.py",
    "plugins/docker/tests/test_full_cell.py",
    "plugins/docker/tests/test_conformance.py",
    "plugins/docker/tests/test_reachability.py",
    "plugins/gvisor/tests/",
    "plugins/runc/tests/",
    "tests/sim/",
    "tests/backups/",
    "tests/conformance/",
    "tests/fuzz/",
    "tests/repo/",
    "tests/unit/raftbbs/",
)
#: The tests in these paths are assigned to workers individually.
APART = (
    "plugins/gvisor/tests/",
    "tests/apps/",
    "tests/packages/test_upgrade.py",
    "plugins/docker/tests/test_conformance.py",
    "tests/sim/",
    "tests/repo/test_docs.py",
)
#: Tests that run last, while the other workers pause. They check a time limit that the product
#: states for a machine without other load.
ALONE = (
    "tests/cluster/nodes/test_demo.py::test_the_demo_passes_all_its_checks",
    # An agent must restart within its lease.
    "tests/cluster/clients/test_sdk.py::test_a_lost_cell_is_distinguished_from_a_restarted_agent",
    # Each cell must remove an instance from its rules within the 3 s of `drain_ms`.
    "tests/cluster/network/test_service_moves.py::test_no_request_is_lost_during_updates_drains_and_role_restarts",
)
#: The paths in each group share a worker.
TOGETHER = (
    # Each of these groups has one cluster, or one Wine.
    ("tests/compose/cases/",),
    ("tests/ingress/",),
    ("tests/push/", "tests/databases/"),
    ("tests/windows/",),
    # These tests remove the leftovers of an earlier run.
    (
        "tests/stress/chaos/test_machine.py",
        "tests/stress/chaos/test_run.py",
        "tests/stress/storm/test_run.py",
    ),
)
#: Three workers with these tests keep two cores busy, so CI's other workers wait meanwhile.
HEAVY = ("tests/packages/", "tests/push/", "tests/ingress/")
_FIRST_WORKERS = 3
#: In CI, these share a worker, so that only one cluster of three machines runs at a time.
LARGE_SITES = (
    "tests/packages/test_rebuild.py",
    "tests/packages/test_three_machines.py",
    "tests/packages/test_upgrade.py",
)
#: One worker runs these files' tests on the runc cluster, and another runs their other tests.
ON_SHARED_CLUSTERS = (
    "tests/cluster/workloads/test_actions.py",
    "tests/cluster/workloads/test_callbacks.py",
    "tests/cluster/workloads/test_compose.py",
    "tests/cluster/workloads/test_compose_commands.py",
    "tests/cluster/workloads/test_image_configs.py",
    "tests/cluster/workloads/test_imported_images.py",
    "tests/cluster/workloads/test_inside.py",
    "tests/cluster/workloads/test_lifecycle_cli.py",
    "tests/cluster/workloads/test_lrps.py",
    "tests/cluster/network/test_services.py",
    "tests/cluster/workloads/test_task_input.py",
    "tests/cluster/workloads/test_tasks.py",
    "tests/cluster/nodes/test_verify.py",
)

#: With this file's other tests too, the exec cluster's worker would finish last by far.
_TOO_LONG_FOR_EXEC = "tests/cluster/nodes/test_dev.py"
_ON_RUNC = re.compile(r"\[(.*-)?runc(-.*)?\]$")


def place_in_line(nodeid: str) -> int:
    """Return a test's sort key. Tests with lower keys start earlier."""
    places = (place for place, path in enumerate(LONG) if nodeid.startswith(path))
    return len(LONG) + 1 if nodeid in ALONE else next(places, len(LONG))


def scope(nodeid: str) -> str:
    """Return a test's scope. Tests with the same scope run in one worker."""
    file = nodeid.partition("::")[0]
    if file.startswith(APART) or nodeid in ALONE:
        return nodeid
    if file in (*ON_SHARED_CLUSTERS, _TOO_LONG_FOR_EXEC) and _ON_RUNC.search(nodeid):
        return "runc"
    if file in ON_SHARED_CLUSTERS:
        return "exec"
    return next((paths[0] for paths in TOGETHER if file.startswith(paths)), file)


class SuiteScheduling(LoadScopeScheduling):  # type: ignore[misc]  # xdist has no types
    """Schedules the scopes in the order in which their tests were collected."""

    @property
    def _is_ci(self) -> bool:
        return self.config.option.markexpr == CI.expression

    def _assign_work_unit(self, node: object) -> None:
        if not (self._is_ci and node in self.nodes[_FIRST_WORKERS:] and self._is_saturated()):
            super()._assign_work_unit(node)

    def _is_saturated(self) -> bool:
        scopes = chain(self.workqueue, *self.assigned_work.values())
        return sum(name.startswith(HEAVY) for name in scopes) >= _FIRST_WORKERS

    def _split_scope(self, nodeid: str) -> str:
        if nodeid.startswith(LARGE_SITES) and self._is_ci:
            return LARGE_SITES[0]
        return scope(nodeid)

    def mark_test_complete(self, node: object, item_index: int, duration: float = 0) -> None:
        """Also forget a finished scope. After each test, xdist counts the tests of all others."""
        super().mark_test_complete(node, item_index, duration)
        name = self._split_scope(self.registered_collections[node][item_index])
        if all(self.assigned_work[node][name].values()):
            del self.assigned_work[node][name]
            for waiting in self.nodes[_FIRST_WORKERS:]:
                self._reschedule(waiting)
                self._reschedule(waiting)  # a worker starts a test only when it knows the next one
