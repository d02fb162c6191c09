"""config.json, compared with a reviewed file; and what single fields of a spec change in it."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest
from diegod.contracts.backend import ContainerOptions, ContainerSpec, Limits
from diegod.rootfs.identity import ProcessUser

from diegod_runc.bundle import (
    Host,
    Place,
    config,
    cpu_shares,
    exec_process,
    max_pids,
    resources,
    with_environment,
)
from diegod_runc.capabilities import Allowed
from diegod_runc.seccomp import Kernel
from diegod_runc.seccomp_profile import profile

MakeSpec = Callable[..., ContainerSpec]

GOLDEN = Path(__file__).parent / "golden"
ROOT = ProcessUser(0, 0, (), "/root")
PLACE = Place(Path("/data/l-web-0/bundle/rootfs"), Path("/run/netns/2"), "/diegod/abcd/l-web-0")
KERNEL = Kernel("x86_64", "6.1.0-18-amd64")
VERSION_1 = Host(cgroup_version=1, swap_limit=True, kernel=KERNEL, allowed=Allowed(nofile=1024))
VERSION_2 = replace(VERSION_1, cgroup_version=2)


@pytest.mark.parametrize(("host", "name"), [(VERSION_1, "cgroup1"), (VERSION_2, "cgroup2")])
def test_whole_configuration(host: Host, name: str, a_spec: MakeSpec) -> None:
    """A change of the golden files is a change of what containers may do: review it as such."""
    made = config(a_spec(Path("/data/l-web-0")), ROOT, PLACE, host)
    assert made == json.loads((GOLDEN / f"{name}.json").read_text())


def test_all_that_a_container_can_be_given(a_spec: MakeSpec) -> None:
    """Compared with a reviewed file, too: init, seccomp, and every option."""
    options = ContainerOptions(
        read_only_root=True,
        shm_mb=256,
        ulimits={"nofile": 65536, "core": 0, "memlock": -1},
        drop_capabilities=["ALL"],
        add_capabilities=["NET_BIND_SERVICE"],
    )
    host = replace(VERSION_2, init="/usr/bin/tini-static", seccomp=profile("default"))
    made = config(a_spec(Path("/data/l-web-0"), options=options), ROOT, PLACE, host)
    assert made == json.loads((GOLDEN / "options.json").read_text())


@pytest.mark.parametrize(
    ("argv", "options"),
    [(["/sbin/init"], {}), (["/usr/bin/dumb-init", "web"], {}), (["web"], {"init": False})],
)
def test_no_init_above_another_and_where_nobody_wants_one(
    a_spec: MakeSpec, argv: list[str], options: dict[str, bool]
) -> None:
    spec = a_spec(Path("/data"), *argv, options=ContainerOptions(**options))
    host = replace(VERSION_1, init="/usr/bin/tini-static")
    assert config(spec, ROOT, PLACE, host) == config(spec, ROOT, PLACE, VERSION_1)


def test_an_init_takes_no_process_from_the_program(a_spec: MakeSpec) -> None:
    host = replace(VERSION_1, init="/usr/bin/tini-static")
    spec = a_spec(Path("/data"))
    assert (max_pids(spec, VERSION_1), max_pids(spec, host)) == (32, 33)
    assert max_pids(replace(spec, limits=replace(spec.limits, max_pids=0)), host) == 0


def test_user_and_groups(a_spec: MakeSpec) -> None:
    made = config(a_spec(Path("/data")), ProcessUser(33, 34, (35, 36), "/www"), PLACE, VERSION_1)
    assert made["process"]["user"] == {"uid": 33, "gid": 34, "additionalGids": [35, 36]}
    assert "HOME=/www" in made["process"]["env"]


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


def test_processors_are_limited_on_both_versions() -> None:
    limits, options = Limits(0, 50, 0, 0), ContainerOptions(cpu_percent=150)
    period = {"quota": 150_000, "period": 100_000}
    assert resources(limits, VERSION_1, options)["cpu"] == {"shares": 512, **period}
    assert resources(limits, replace(VERSION_1, cgroup_version=2), options)["cpu"] == period


def test_zero_is_no_limit() -> None:
    made = resources(Limits(memory_mb=0, cpu_weight=100, max_pids=0, disk_mb=0), VERSION_1)
    assert sorted(made) == ["cpu", "devices"]


@pytest.mark.parametrize(("weight", "shares"), [(0, 2), (1, 10), (50, 512), (100, 1024)])
def test_cpu_shares(weight: int, shares: int) -> None:
    assert cpu_shares(weight) == shares


def test_another_process_is_as_the_main_one() -> None:
    main = {"args": ["main"], "env": ["A=1", "AB=2", "C=3"], "cwd": "/srv", "noNewPrivileges": True}
    main["terminal"] = False
    made = exec_process({**main, "terminal": True}, ["sh"], {"A": "other", "D": "4"})
    assert made == {**main, "args": ["sh"], "env": ["AB=2", "C=3", "A=other", "D=4"]}


def test_containers_do_not_inherit_that_the_agent_is_spared(a_spec: MakeSpec) -> None:
    spec = a_spec(Path("/data/l-web-0"))
    spared = config(spec, ROOT, PLACE, replace(VERSION_1, spares_agent=True))
    assert spared["process"]["oomScoreAdj"] == 0
    # Without rights it could not be lowered to what it is, so nothing is said then.
    assert "oomScoreAdj" not in config(spec, ROOT, PLACE, VERSION_1)["process"]


def test_a_later_environment_replaces_the_first(a_spec: MakeSpec) -> None:
    """As if it had been known from the beginning."""
    spec = replace(a_spec(Path("/data/l-web-0")), env={"TOKEN": "0", "OLD": "a=b"})
    later = replace(spec, env={"TOKEN": "42"})
    first = config(spec, ROOT, PLACE, VERSION_1)
    assert with_environment(first, later.env) == config(later, ROOT, PLACE, VERSION_1)
