"""The capabilities and ulimits that a definition requests and a cell allows."""

import pytest
from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError, ContainerOptions
from diegod.oci.capabilities import Allowed, capabilities, rlimits

DOCKERS_DEFAULT = {
    *("CHOWN", "DAC_OVERRIDE", "FSETID", "FOWNER", "MKNOD", "NET_RAW", "SETGID", "SETUID"),
    *("SETFCAP", "SETPCAP", "NET_BIND_SERVICE", "SYS_CHROOT", "KILL", "AUDIT_WRITE"),
}
NET_ADMIN = Allowed(capabilities=("NET_ADMIN",))


def test_default_capabilities_are_a_subset_of_dockers() -> None:
    assert set(DEFAULT_CAPABILITIES) < DOCKERS_DEFAULT


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"drop_capabilities": ["ALL"]}, []),
        ({"drop_capabilities": ["ALL"], "add_capabilities": ["CHOWN"]}, ["CAP_CHOWN"]),
        (
            {"drop_capabilities": ["ALL"], "add_capabilities": ["KILL", "NET_ADMIN"]},
            ["CAP_KILL", "CAP_NET_ADMIN"],
        ),
    ],
)
def test_capabilities_can_be_dropped_and_added(
    options: dict[str, list[str]], named: list[str]
) -> None:
    result = capabilities(ContainerOptions(**options), 0, NET_ADMIN)
    assert result == dict.fromkeys(("bounding", "effective", "permitted"), named)


def test_non_root_user_gets_added_capabilities_as_ambient() -> None:
    result = capabilities(ContainerOptions(add_capabilities=["NET_BIND_SERVICE"]), 33, Allowed())
    assert result["ambient"] == result["inheritable"] == ["CAP_NET_BIND_SERVICE"]
    assert len(result["bounding"]) == len(DEFAULT_CAPABILITIES)


def test_error_for_a_disallowed_capability_names_the_setting() -> None:
    options = ContainerOptions(add_capabilities=["NET_ADMIN", "SYS_TIME", "CHOWN"])
    with pytest.raises(BackendError, match=r'SYS_TIME\. .*allow_capabilities = \["SYS_TIME"\]'):
        capabilities(options, 0, NET_ADMIN)
    assert len(capabilities(options, 0, Allowed(("ALL",)))["bounding"]) == 14


def test_agent_cannot_grant_capabilities_that_it_lacks() -> None:
    """This happens, for example, when the cell runs in a container."""
    allowed = Allowed(("ALL",), own=["CHOWN", "MKNOD"])
    assert capabilities(ContainerOptions(), 0, allowed)["bounding"] == ["CAP_CHOWN"]
    every = capabilities(ContainerOptions(add_capabilities=["ALL"]), 0, allowed)
    assert every["bounding"] == ["CAP_CHOWN", "CAP_MKNOD"]
    with pytest.raises(BackendError, match="cannot add the capabilities KILL"):
        capabilities(ContainerOptions(add_capabilities=["KILL"]), 0, allowed)


def limits(allowed: Allowed, **ulimits: int) -> dict[str, object]:
    result = rlimits(ContainerOptions(ulimits=ulimits), allowed)
    assert all(each["soft"] == each["hard"] for each in result)
    return {str(each["type"]): each["hard"] for each in result}


def test_ulimits_are_capped_by_the_settings_and_the_agents_limits() -> None:
    allowed = Allowed(ulimits={"nofile": 5000}, nofile=100)
    assert limits(allowed) == {"RLIMIT_NOFILE": 100}
    assert limits(allowed, nofile=5000, core=0) == {"RLIMIT_NOFILE": 5000, "RLIMIT_CORE": 0}
    assert limits(allowed, nofile=-1, memlock=-1) == {
        "RLIMIT_NOFILE": 5000,
        "RLIMIT_MEMLOCK": 2**64 - 1,
    }
    with pytest.raises(BackendError, match=r"5001 exceeds .* maximum of 5000\. .*max_ulimits"):
        limits(allowed, nofile=5001)
    with pytest.raises(
        BackendError, match=r"5001 exceeds .* LimitNOFILE in the cell's systemd unit"
    ):
        limits(Allowed(own_ulimits={"nofile": 5000}), nofile=5001)
    unprivileged = Allowed(own_ulimits={"memlock": 65536})
    assert limits(unprivileged, memlock=-1)["RLIMIT_MEMLOCK"] == 65536
    with pytest.raises(BackendError, match=r"LimitMEMLOCK in the cell's systemd unit$"):
        limits(unprivileged, memlock=65537)
    for lower in (Allowed(own_ulimits={"nofile": 50}), Allowed(ulimits={"nofile": 50})):
        assert limits(lower) == {"RLIMIT_NOFILE": 50}
