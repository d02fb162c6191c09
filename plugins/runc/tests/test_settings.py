"""Parsing of the settings, and the errors for invalid ones."""

from dataclasses import fields
from ipaddress import IPv4Network
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError
from diegod.oci.settings import OciSettings

from diegod_runc.settings import SCHEMA


def parse(given):
    return OciSettings.parse(given, "runc")


def test_empty_settings_give_the_defaults() -> None:
    assert parse({}) == OciSettings()


def test_given_settings_are_parsed() -> None:
    given = {
        "preloaded": {"busybox": "/srv/busybox"},
        "run_dir": "/run/other",
        "subnet": "10.9.0.0/24",
        "spare_networks": 0,
        "deny": [],
        "host_access": True,
        "name_servers": ["9.9.9.9"],
        "nofile": 100,
        "max_ulimits": {"nofile": 200},
        "allow_capabilities": ["NET_ADMIN", "cap_net_raw"],
        "seccomp": "unconfined",
        "uplinks": ["eth0"],
        "address": "10.0.0.1",
    }
    assert parse(given) == OciSettings(
        {"busybox": Path("/srv/busybox")},
        Path("/run/other"),
        IPv4Network("10.9.0.0/24"),
        0,
        (),
        True,
        ("9.9.9.9",),
        100,
        {"nofile": 200},
        ("NET_ADMIN", "NET_RAW"),
        "unconfined",
        ("eth0",),
        "10.0.0.1",
    )


@pytest.mark.parametrize("auto", ["auto", "", None])
def test_auto_or_empty_subnet_parses_as_none(auto: object) -> None:
    assert parse({"subnet": auto}).subnet is None


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("preloaded", ["/srv"]),
        ("preloaded", {"busybox": "srv"}),
        ("run_dir", "run"),
        ("subnet", "10.0.0.1/23"),
        ("subnet", "10.0.0.0/30"),
        ("spare_networks", -1),
        ("spare_networks", True),
        ("deny", "10.0.0.0/8"),
        ("deny", ["everything"]),
        ("host_access", "yes"),
        ("uplinks", "eth0"),
        ("uplinks", ["eth0; drop"]),
        ("nofile", "many"),
        ("max_ulimits", {"nofiles": 1}),
        ("max_ulimits", {"nofile": -1}),
        ("allow_capabilities", "NET_ADMIN"),
        ("allow_capabilities", ["NETADMIN"]),
        ("seccomp", "none"),
    ],
)
def test_error_for_an_invalid_value_names_the_setting(key: str, value: object) -> None:
    with pytest.raises(BackendError, match=key):
        parse({key: value})


def test_error_for_an_unknown_setting_suggests_a_similar_name() -> None:
    with pytest.raises(BackendError, match="did you mean subnet"):
        parse({"subnets": "auto"})


def test_schema_describes_every_setting() -> None:
    properties = SCHEMA["properties"]
    assert isinstance(properties, dict)
    assert {*properties} == {field.name for field in fields(OciSettings)} - {"table"} | {"runtime"}
