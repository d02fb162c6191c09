"""Which worker runs a test, and what begins first.

- The tests of a file run in one worker, one after the other, and share what they have started.
- What shares nothing and takes long goes wherever there is time, each test by itself.
- Clusters and containers carry names of their own and look at nothing else, so they run side by
  side. `TOGETHER` has the files that are one worker's all the same.

By path, because the process that hands out tests knows nothing else of them. (xdist's own
`loadgroup` does not work with pytest 9.2: it sets an attribute that is no longer read.)
"""

import re
from zlib import crc32

from xdist.scheduler import LoadScopeScheduling

#: Beginnings of paths, what takes longest first: at the end no worker is left alone with it.
LONG = (
    "tests/windows/",
    "tests/cluster/test_callbacks.py",
    "tests/chaos/",
    "tests/storm/",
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
#: What `make test` leaves to `make test-long`, so that it takes minutes. Single tests are marked
#: `long` for that; those are in each part.
LEFT_OUT = (
    "plugins/docker/tests/test_full_cell.py",
    "plugins/runc/tests/test_full_cell.py",
    "tests/chaos/",
    "tests/storm/",
    "tests/sim/",
    "tests/repo/test_docs.py",
    "tests/cluster/test_backup.py",
    "tests/cluster/test_compose_commands.py",
    "tests/cluster/test_dashboard.py",
    "tests/cluster/test_database.py",
    "tests/cluster/test_demo.py",
    "tests/cluster/test_image_configs.py",
    "tests/cluster/test_images.py",
    "tests/cluster/test_join.py",
    "tests/cluster/test_lost_quorum.py",
    "tests/cluster/test_members.py",
    "tests/cluster/test_network_faults.py",
    "tests/cluster/test_network_upgrade.py",
    "tests/cluster/test_quarantine.py",
    "tests/cluster/test_releases.py",
    "tests/cluster/test_upgrade_from_format_3.py",
    "tests/cluster/test_renewal.py",
    "tests/cluster/test_routes.py",
    "tests/cluster/test_secrecy.py",
    "tests/cluster/test_service_machines.py",
    "tests/cluster/test_service_moves.py",
    "tests/cluster/test_start_failures.py",
    "tests/cluster/test_volume_backups.py",
    "tests/cluster/test_two_teams.py",
    "tests/cluster/test_volume_drivers.py",
    "tests/cluster/test_volumes.py",
    "tests/cluster/test_wheels.py",
    "tests/unit/mutants/",
    "tests/unit/raftbbs/raft/test_simulated_members.py",
    "tests/unit/raftbbs/raft/test_simulation.py",
    "tests/unit/raftbbs/store/test_flips.py",
)
#: What is left out and yet is in each part: what users were promised first.
IN_EACH_PART = (
    "tests/cluster/test_releases.py",
    "tests/cluster/test_upgrade_from_format_3.py",
    "tests/repo/test_docs.py::test_a_page_does_what_it_shows[README.md]",
)
#: Whose tests are handed out one by one.
APART = (
    "plugins/docker/tests/test_conformance.py",
    "tests/sim/test_",
    "tests/repo/test_docs.py",
)
#: Tests that run last, while the other workers pause. They check a time limit that the product
#: states for a machine without other load.
ALONE = ("tests/cluster/test_demo.py::test_all_is_seen",)
TOGETHER = (
    # They use the same Windows.
    ("tests/windows/test_mixed_cluster.py", "tests/windows/test_plugin.py"),
    # They remove what an earlier run has left.
    ("tests/chaos/test_machine.py", "tests/chaos/test_run.py", "tests/storm/test_run.py"),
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
    """`2/4`: the second of four parts of what takes long, and all that does not. A test that is
    divided itself says in its name which part it is."""
    if divided := _DIVIDED.search(nodeid):
        return divided[1] == part
    if not nodeid.startswith(LEFT_OUT) or nodeid.startswith(IN_EACH_PART):
        return True
    number, _, count = part.partition("/")
    return crc32(scope(nodeid).encode()) % int(count) == int(number) - 1


class SuiteScheduling(LoadScopeScheduling):  # type: ignore[misc]  # xdist has no types
    """Scopes in the order in which the tests were collected."""

    def _split_scope(self, nodeid: str) -> str:
        return scope(nodeid)
