"""The test suites. Each is a pytest marker, and tests/suite_plugin.py gives every test one."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Suite:
    name: str
    minutes: int  # the expected duration on two cores
    contents: str
    #: More workers than cores, because tests with clusters mostly wait.
    workers: int = 3
    #: All tests in this directory belong to the suite. Otherwise they carry its marker.
    directory: str = ""
    #: Replaces the default timeout of its tests. 0 means no timeout.
    timeout_s: int | None = None
    #: Chromium is installed first, so that this does not count against the timeout of a test.
    needs_browser: bool = False

    @property
    def paths(self) -> tuple[str, ...]:
        """The paths that contain all its tests, if that saves collecting the others."""
        if self.name == "cgroup2":
            return (self.directory, *(each.partition("::")[0] for each in ON_CGROUP_2))
        return (*UNIT_TESTS, SMOKE_TEST) if self.name == "quick" else ()

    @property
    def expression(self) -> str:
        """The argument of `pytest -m`."""
        integration = "integration and not long"  # a test can have both markers
        special = {"ci": f"quick or ({integration}) or ci", "integration": integration}
        return special.get(self.name, self.name)


QUICK = Suite("quick", 2, "the unit tests, and one short run of a real cluster")
INTEGRATION = Suite("integration", 5, "all tests that are in no other suite")
CGROUP_2 = Suite("cgroup2", 35, "containers with only cgroup v2", 0, "tests/cgroup2/", 900)
VM = Suite("vm", 85, "reboots and power cuts in an emulated Debian", 0, "tests/vm/", 0)

#: Every test belongs to exactly one of these: the first that matches.
PARTITION = (
    Suite("packages", 215, "the manual on machines with systemd", 2, "tests/packages/", 2400),
    Suite("compose", 17, "Compose projects under Docker and diegod", 2, "tests/compose/"),
    Suite("push", 70, "real builds of apps in each language", 0, "tests/push/", 1800),
    Suite("databases", 75, "diegod db with real drivers and dumps", 0, "tests/databases/", 1800),
    Suite("apps", 10, "the examples of etcd, Redis, Inspect and LangChain", 2, "tests/apps/"),
    Suite(
        "ingress",
        18,
        "Django, Express, gRPC and the dashboard behind a router",
        0,
        "tests/ingress/",
        needs_browser=True,
    ),
    Suite("windows", 8, "a Windows cell and client under Wine", 0, "tests/windows/", 600),
    VM,
    CGROUP_2,
    Suite("docker", 8, "the docker backend with a private Docker Engine"),
    Suite("crun", 3, "the runc backend with crun as its runtime"),
    Suite("gvisor", 4, "the gvisor backend"),
    Suite(
        "long", 30, "clusters under faults, simulations, the manual's examples", needs_browser=True
    ),
    INTEGRATION,
    QUICK,
)

CI = Suite("ci", 20, "quick, integration, and a scenario for each claim", 4, needs_browser=True)
PROGRAMS = Suite("programs", 20, "tests that run external programs, with their newest versions")

SUITES = {suite.name: suite for suite in (*reversed(PARTITION), CI, PROGRAMS)}
#: The suites that `make test-all` runs. `ci` is omitted, because they include all its tests.
RELEASE_SUITES = tuple(suite for suite in SUITES.values() if suite not in (VM, CI))

#: The directories of the unit tests. The suite `quick` collects only these and `SMOKE_TEST`.
UNIT_TESTS = (
    "plugins/docker/tests/",
    "plugins/gvisor/tests/",
    "plugins/mariadb/tests/",
    "plugins/runc/tests/",
    "plugins/windows_hcs/tests/",
    "tests/unit/",
)
SMOKE_TEST = "tests/cluster/test_smoke.py"
#: The prefixes of the tests of other suites that the suite `cgroup2` repeats.
ON_CGROUP_2 = (
    "plugins/runc/tests/test_conformance.py",
    "plugins/runc/tests/test_usage.py",
    "tests/backups/test_capture.py",
    "tests/cluster/clients/test_sdk.py::test_a_background_server_",
    "tests/cluster/clients/test_sdk.py::test_a_command_that_times_out_",
    "tests/cluster/clients/test_sdk.py::test_a_started_command_",
    "tests/cluster/clients/test_sdk.py::test_exceeding_the_memory_limit_",
    "tests/cluster/nodes/test_demo.py::test_the_demo_passes_",
    SMOKE_TEST,
    "tests/databases/test_servers.py::test_only_the_databases_domain_",
    "tests/push/test_manual.py::test_the_manuals_first_push_example_works",
    "tests/push/test_staging.py::test_a_build_that_exceeds_its_memory_",
)
#: The path prefixes of the tests that also have the marker `programs`.
USING_PROGRAMS = (
    "plugins/docker/tests/",
    "plugins/runc/tests/",
    "tests/backups/",
    "tests/cluster/workloads/test_actions.py",
    "tests/cluster/workloads/test_compose.py",
    "tests/cluster/volumes/test_database.py",
    "tests/cluster/network/test_dns.py",
    "tests/cluster/workloads/test_image_configs.py",
    "tests/cluster/workloads/test_images.py",
    "tests/cluster/workloads/test_imported_images.py",
    "tests/cluster/workloads/test_inside.py",
    "tests/cluster/nodes/test_join.py",
    "tests/cluster/network/test_mesh.py",
    "tests/cluster/network/test_routes.py",
    "tests/cluster/network/test_service_machines.py",
    "tests/cluster/network/test_services.py",
    "tests/cluster/volumes/test_volume_backups.py",
    "tests/cluster/volumes/test_volumes.py",
    "tests/repo/test_programs.py",
    "tests/unit/cellruntime/images/",
    "tests/unit/cellruntime/network/test_busy_conntrack.py",
    "tests/unit/cellruntime/services/",
    "tests/unit/haproxy/",
    "tests/unit/router/",
    "tests/unit/wireguard/",
)
