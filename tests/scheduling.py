"""Which worker runs a test, and what begins first.

- The tests of a file run in one worker, one after the other, and share what they have started.
- What shares nothing and takes long goes wherever there is time, each test by itself.
- Clusters and containers carry names of their own and look at nothing else, so they run side by
  side. `TOGETHER` has the files that are one worker's all the same.

By path, because the process that hands out tests knows nothing else of them. (xdist's own
`loadgroup` does not work with pytest 9.2: it sets an attribute that is no longer read.)
"""

import re
from collections.abc import Iterable
from functools import cache
from zlib import crc32

from xdist.scheduler import LoadScopeScheduling

#: `.ci/run` runs one of this many parts of the long tests.
PART_COUNT = 6
#: Beginnings of paths, what takes longest first: at the end no worker is left alone with it.
LONG = (
    "tests/windows/",
    "tests/cluster/test_callbacks.py",
    "tests/stress/chaos/",
    "tests/stress/storm/",
    "tests/cluster/",
    "tests/repo/test_docs.py",
    "plugins/docker/tests/test_full_cell.py",
    "plugins/docker/tests/test_conformance.py",
    "plugins/docker/tests/test_reachability.py",
    "plugins/runc/tests/",
    "tests/sim/",
    "tests/backups/",
    "tests/conformance/",
    "tests/unit/raftbbs/",
)
#: The long tests, with their durations in seconds when three workers share two cores. The
#: durations only balance the parts, so rough values are enough.
_LONG_TESTS_S = {
    "plugins/docker/tests/test_conformance.py": 520,
    "plugins/docker/tests/test_full_cell.py": 190,
    "plugins/docker/tests/test_reachability.py": 100,
    "plugins/runc/tests/test_cluster_network.py": 40,
    "plugins/runc/tests/test_full_cell.py": 40,
    "tests/backups/test_capture.py": 12,
    "tests/backups/test_domain_repository.py": 8,
    "tests/backups/test_retention.py": 30,
    "tests/backups/test_sequences.py": 10,
    "tests/stress/chaos/": 90,
    "tests/cluster/images/test_builds.py": 40,
    "tests/cluster/images/test_deaths.py": 20,
    "tests/cluster/images/test_peers.py": 15,
    "tests/cluster/images/test_pull_limits.py": 20,
    "tests/cluster/test_actions.py": 45,
    "tests/cluster/test_app_commands.py": 30,
    "tests/cluster/test_autoscale.py": 80,
    "tests/cluster/test_backup.py": 110,
    "tests/cluster/test_built_images.py": 60,
    "tests/cluster/test_callbacks.py": 30,
    "tests/cluster/test_compose_commands.py": 140,
    "tests/cluster/test_compose_names.py": 60,
    "tests/cluster/test_credentials.py": 40,
    "tests/cluster/test_dashboard.py": 40,
    "tests/cluster/test_dashboard_pages.py": 30,
    "tests/cluster/test_database.py": 160,
    "tests/cluster/test_demo.py": 150,
    "tests/cluster/test_dev.py": 160,
    "tests/cluster/test_encryption.py": 60,
    "tests/cluster/test_full_disk.py": 10,
    "tests/cluster/test_host_ports.py": 40,
    "tests/cluster/test_image_configs.py": 70,
    "tests/cluster/test_images.py": 110,
    "tests/cluster/test_imported_images.py": 20,
    "tests/cluster/test_join.py": 180,
    "tests/cluster/test_lifecycle_cli.py": 80,
    "tests/cluster/test_lost_quorum.py": 30,
    "tests/cluster/test_members.py": 70,
    "tests/cluster/test_mesh.py": 80,
    "tests/cluster/test_network_faults.py": 230,
    "tests/cluster/test_network_upgrade.py": 250,
    "tests/cluster/test_offsite_backups.py": 40,
    "tests/cluster/test_peers.py": 50,
    "tests/cluster/test_push.py": 110,
    "tests/cluster/test_push_failures.py": 200,
    "tests/cluster/test_quarantine.py": 40,
    "tests/cluster/test_releases.py": 40,
    "tests/cluster/test_renewal.py": 110,
    "tests/cluster/test_replicated_volumes.py": 260,
    "tests/cluster/test_roles.py": 100,
    "tests/cluster/test_routes.py": 80,
    "tests/cluster/test_scale.py": 40,
    "tests/cluster/test_secrecy.py": 70,
    "tests/cluster/test_service_machines.py": 70,
    "tests/cluster/test_service_moves.py": 100,
    "tests/cluster/test_set_address.py": 10,
    "tests/cluster/test_settings.py": 30,
    "tests/cluster/test_signals.py": 25,
    "tests/cluster/test_start_failures.py": 110,
    "tests/cluster/test_two_teams.py": 60,
    "tests/cluster/test_upgrade_from_format_3.py": 100,
    "tests/cluster/test_verify.py": 50,
    "tests/cluster/test_volume_backups.py": 110,
    "tests/cluster/test_volume_drivers.py": 50,
    "tests/cluster/test_volumes.py": 50,
    "tests/cluster/test_wheels.py": 140,
    "tests/conformance/test_exec.py": 100,
    "tests/fuzz/test_ignore_rules.py": 10,
    "tests/repo/test_docs.py": 210,
    "tests/sim/": 390,
    "tests/sim/test_refills.py": 15,
    "tests/sim/test_replication.py": 55,
    "tests/stress/storm/": 40,
    "tests/unit/mutants/": 40,
    "tests/unit/raftbbs/backup/test_automatic.py": 50,
    "tests/unit/raftbbs/core/test_lrp_life.py": 20,
    "tests/unit/raftbbs/raft/test_simulated_members.py": 20,
    "tests/unit/raftbbs/raft/test_simulation.py": 30,
    "tests/unit/raftbbs/store/test_flips.py": 30,
    "tests/unit/scheduler/core/auction/test_rankings.py": 35,
}
#: `make test` omits these paths, and tests that are marked `long`. The latter are in each part.
LEFT_OUT = tuple(_LONG_TESTS_S)
#: What is left out and yet is in each part: what users were promised first.
IN_EACH_PART = (
    "tests/cluster/test_push.py::test_an_app_is_pushed_changed_and_rolled_back",
    "tests/cluster/test_releases.py",
    "tests/cluster/test_scale.py",
    "tests/cluster/test_upgrade_from_format_3.py",
    "tests/repo/test_docs.py::test_a_page_does_what_it_shows[README.md]",
)
#: Whose tests are handed out one by one.
APART = (
    "plugins/docker/tests/test_conformance.py",
    "tests/sim/",
    "tests/repo/test_docs.py",
)
#: Tests that run last, while the other workers pause. They check a time limit that the product
#: states for a machine without other load.
ALONE = ("tests/cluster/test_demo.py::test_all_is_seen",)
TOGETHER = (
    # They use the same Windows.
    ("tests/windows/test_mixed_cluster.py", "tests/windows/test_plugin.py"),
    # They remove what an earlier run has left.
    (
        "tests/stress/chaos/test_machine.py",
        "tests/stress/chaos/test_run.py",
        "tests/stress/storm/test_run.py",
    ),
)
#: Their tests on the cluster with runc are one worker's, the others another's.
ON_SHARED_CLUSTERS = (
    "tests/cluster/test_actions.py",
    "tests/cluster/test_callbacks.py",
    "tests/cluster/test_compose.py",
    "tests/cluster/test_compose_commands.py",
    "tests/cluster/test_image_configs.py",
    "tests/cluster/test_imported_images.py",
    "tests/cluster/test_inside.py",
    "tests/cluster/test_lifecycle_cli.py",
    "tests/cluster/test_lrps.py",
    "tests/cluster/test_services.py",
    "tests/cluster/test_task_input.py",
    "tests/cluster/test_tasks.py",
    "tests/cluster/test_verify.py",
)

#: With its other tests, too, that worker would be the last by far.
_TOO_LONG_FOR_EXEC = "tests/cluster/test_dev.py"
_ON_RUNC = re.compile(r"\[(.*-)?runc(-.*)?\]$")
_DIVIDED = re.compile(r"\[part (\d+/\d+)\]$")


def place_in_line(nodeid: str) -> int:
    """Lower ones begin earlier."""
    places = (place for place, path in enumerate(LONG) if nodeid.startswith(path))
    return len(LONG) + 1 if nodeid in ALONE else next(places, len(LONG))


def scope(nodeid: str) -> str:
    """Tests of one scope run in one worker."""
    file = nodeid.partition("::")[0]
    if file.startswith(APART) or nodeid in ALONE:
        return nodeid
    if file in (*ON_SHARED_CLUSTERS, _TOO_LONG_FOR_EXEC) and _ON_RUNC.search(nodeid):
        return "runc"
    if file in ON_SHARED_CLUSTERS:
        return "exec"
    return next((files[0] for files in TOGETHER if file in files), file)


def is_in_part(nodeid: str, part: str) -> bool:
    """Part `2/6` has the second sixth of the long tests, and all other tests.

    A test that is itself divided has its part in its name.
    """
    if divided := _DIVIDED.search(nodeid):
        return divided[1] == part
    if not nodeid.startswith(LEFT_OUT) or nodeid.startswith(IN_EACH_PART):
        return True
    number, count = map(int, part.split("/"))
    if nodeid.startswith(APART):
        return crc32(nodeid.encode()) % count == number - 1
    return nodeid.startswith(balanced_parts(count)[number - 1])


@cache
def balanced_parts(count: int) -> list[tuple[str, ...]]:
    """Divide the paths that stay whole: longest first, each into the shortest part so far."""
    parts: list[tuple[str, ...]] = [() for _ in range(count)]
    whole = [path for path in LEFT_OUT if not path.startswith((*APART, *IN_EACH_PART))]
    for path in sorted(whole, key=lambda path: -_LONG_TESTS_S[path]):
        parts[parts.index(min(parts, key=duration_s))] += (path,)
    return parts


def duration_s(paths: Iterable[str]) -> int:
    return sum(_LONG_TESTS_S[path] for path in paths)


class SuiteScheduling(LoadScopeScheduling):  # type: ignore[misc]  # xdist has no types
    """Scopes in the order in which the tests were collected."""

    def _split_scope(self, nodeid: str) -> str:
        return scope(nodeid)
