"""Compares config.json with golden files, and checks the effect of single spec fields."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from diegod.contracts.backend import ContainerOptions, ContainerSpec, Limits
from diegod.oci.bundle import (
    Host,
    Place,
    config,
    cpu_shares,
    exec_process,
    max_pids,
    resources,
    with_environment,
)
from diegod.oci.capabilities import Allowed
from diegod.oci.seccomp import Kernel
from diegod.oci.seccomp_profile import profile
from diegod.rootfs.identity import ProcessUser

MakeSpec = Callable[..., ContainerSpec]

GOLDEN = Path(__file__).parent / "golden"
ROOT = ProcessUser(0, 0, (), "/root")
PLACE = Place(Path("/data/l-web-0/bundle/rootfs"), Path("/run/netns/2"), "/diegod/abcd/l-web-0")
KERNEL = Kernel("x86_64", "6.1.0-18-amd64")
VERSION_1 = Host(cgroup_version=1, swap_limit=True, kernel=KERNEL, allowed=Allowed(nofile=1024))
VERSION_2 = replace(VERSION_1, cgroup_version=2)


@pytest.mark.parametrize(("host", "name"), [(VERSION_1, "cgroup1"), (VERSION_2, "cgroup2")])
def test_default_config_matches_the_golden_file(host: Host, name: str, a_spec: MakeSpec) -> None:
    """A change to the golden files changes what containers may do, so review it carefully."""
    result = config(a_spec(Path("/data/l-web-0")), ROOT, PLACE, host)
    assert result == json.loads((GOLDEN / f"{name}.json").read_text())


def test_config_with_init_seccomp_and_options_matches_the_golden_file(a_spec: MakeSpec) -> None:
    options = ContainerOptions(
        read_only_root=True,
        shm_mb=256,
        ulimits={"nofile": 65536, "core": 0, "memlock": -1},
        drop_capabilities=["ALL"],
        add_capabilities=["NET_BIND_SERVICE"],
    )
    host = replace(VERSION_2, init="/usr/bin/tini-static", seccomp=profile("default"))
    result = config(a_spec(Path("/data/l-web-0"), options=options), ROOT, PLACE, host)
    assert result == json.loads((GOLDEN / "options.json").read_text())


@pytest.mark.parametrize(
    ("argv", "options"),
    [(["/sbin/init"], {}), (["/usr/bin/dumb-init", "web"], {}), (["web"], {"init": False})],
)
def test_init_is_omitted_when_disabled_or_the_command_is_an_init(
    a_spec: MakeSpec, argv: list[str], options: dict[str, bool]
) -> None:
    spec = a_spec(Path("/data"), *argv, options=ContainerOptions(**options))
    host = replace(VERSION_1, init="/usr/bin/tini-static")
    assert config(spec, ROOT, PLACE, host) == config(spec, ROOT, PLACE, VERSION_1)


def test_init_does_not_count_against_the_process_limit(a_spec: MakeSpec) -> None:
    host = replace(VERSION_1, init="/usr/bin/tini-static")
    spec = a_spec(Path("/data"))
    assert (max_pids(spec, VERSION_1), max_pids(spec, host)) == (32, 33)
    assert max_pids(replace(spec, limits=replace(spec.limits, max_pids=0)), host) == 0


def test_config_has_the_user_groups_and_home(a_spec: MakeSpec) -> None:
    result = config(a_spec(Path("/data")), ProcessUser(33, 34, (35, 36), "/www"), PLACE, VERSION_1)
    assert result["process"]["user"] == {"uid": 33, "gid": 34, "additionalGids": [35, 36]}
    assert "HOME=/www" in result["process"]["env"]


def test_the_spec_may_set_path_home_and_hostname(a_spec: MakeSpec) -> None:
    spec = a_spec(Path("/data"), env={"PATH": "/opt/bin", "HOME": "/opt", "HOSTNAME": "0.0.0.0"})
    assert config(spec, ROOT, PLACE, VERSION_1)["process"]["env"] == [
        "PATH=/opt/bin",
        "HOME=/opt",
        "HOSTNAME=0.0.0.0",
    ]


def test_memory_limit_is_also_the_limit_of_memory_and_swap() -> None:
    limits = Limits(memory_mb=32, cpu_weight=1, max_pids=5, disk_mb=1)
    assert resources(limits, VERSION_1)["memory"] == {"limit": 33554432, "swap": 33554432}
    swap = ContainerOptions(swap_mb=32)
    assert resources(limits, VERSION_1, swap)["memory"] == {"limit": 33554432, "swap": 67108864}
    without_swap = replace(VERSION_1, swap_limit=False)
    assert resources(limits, without_swap)["memory"] == {"limit": 33554432}


def test_cpu_quota_is_set_on_cgroup_v1_and_v2() -> None:
    limits, options = Limits(0, 50, 0, 0), ContainerOptions(cpu_percent=150)
    period = {"quota": 150_000, "period": 100_000}
    assert resources(limits, VERSION_1, options)["cpu"] == {"shares": 512, **period}
    assert resources(limits, replace(VERSION_1, cgroup_version=2), options)["cpu"] == period


def test_limit_of_zero_means_unlimited() -> None:
    result = resources(Limits(memory_mb=0, cpu_weight=100, max_pids=0, disk_mb=0), VERSION_1)
    assert sorted(result) == ["cpu", "devices"]


@pytest.mark.parametrize(("weight", "shares"), [(0, 2), (1, 10), (50, 512), (100, 1024)])
def test_cpu_weight_converts_to_shares(weight: int, shares: int) -> None:
    assert cpu_shares(weight) == shares


def test_exec_process_inherits_the_settings_of_the_main_process() -> None:
    main = {"args": ["main"], "env": ["A=1", "AB=2", "C=3"], "cwd": "/srv", "noNewPrivileges": True}
    main["terminal"] = False
    result = exec_process({**main, "terminal": True}, ["sh"], {"A": "other", "D": "4"})
    assert result == {**main, "args": ["sh"], "env": ["AB=2", "C=3", "A=other", "D=4"]}


def test_containers_do_not_inherit_the_agents_oom_protection(a_spec: MakeSpec) -> None:
    spec = a_spec(Path("/data/l-web-0"))
    spared = config(spec, ROOT, PLACE, replace(VERSION_1, agent_is_oom_protected=True))
    assert spared["process"]["oomScoreAdj"] == 0
    # Lowering the score to 0 would need privileges, so it is otherwise left unset.
    assert "oomScoreAdj" not in config(spec, ROOT, PLACE, VERSION_1)["process"]


def test_with_environment_replaces_all_variables_of_an_existing_config(a_spec: MakeSpec) -> None:
    """The result equals a config that had the later environment from the start."""
    spec = replace(a_spec(Path("/data/l-web-0")), env={"TOKEN": "0", "OLD": "a=b"})
    later = replace(spec, env={"TOKEN": "42"})
    first = config(spec, ROOT, PLACE, VERSION_1)
    assert with_environment(first, later.env) == config(later, ROOT, PLACE, VERSION_1)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (ContainerOptions(), "custom"),
        (ContainerOptions(add_capabilities=["NET_ADMIN"]), "custom"),
        (ContainerOptions(add_capabilities=["ALL"]), "diegod-permissive"),
        (ContainerOptions(privileged=True), "diegod-permissive"),
    ],
)
def test_only_containers_that_may_mount_get_the_permissive_apparmor_profile(
    options: ContainerOptions, expected: str, a_spec: MakeSpec
) -> None:
    spec = a_spec(Path("/data/l-web-0"), options=options)
    host = replace(VERSION_2, allowed=Allowed(["ALL"]))
    assert "apparmorProfile" not in config(spec, ROOT, PLACE, host)["process"]
    main = config(spec, ROOT, PLACE, replace(host, apparmor="custom"))["process"]
    assert exec_process(main, ["true"], {})["apparmorProfile"] == expected
