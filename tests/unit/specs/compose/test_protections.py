"""A key that restricts a service under Docker is applied, or it rejects the project."""

import json

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.v1.definition_pb2 import UpdatePolicy
from tests.unit.specs.compose.projects import definitions, lrp, project, told

BRIDGE = "com.docker.network.bridge."


def converted(directory, web=(), **top):
    document = {"services": {"web": {"image": "app", **dict(web)}}, **top}
    return project(directory, json.dumps(document))


def with_options(**options):
    return {"default": {"driver_opts": options}}


def test_the_address_of_a_network_applies_to_the_ports_that_name_none(tmp_path):
    ports = ["15432:5432", "81", {"target": 82, "published": 82}, "0.0.0.0:8080:80", "::1:83:83"]
    networks = with_options(**{f"{BRIDGE}host_binding_ipv4": "127.0.0.1"})
    found = converted(tmp_path, {"ports": ports}, networks=networks)
    web = lrp(found)
    bound = {each.container_port: each.host_ip for each in web.published_ports}
    assert bound == {5432: "127.0.0.1", 81: "127.0.0.1", 82: "127.0.0.1", 83: "::1"}
    assert [each.external_port for each in web.routes.tcp] == [8080]
    assert [each.container_port for each in web.ports] == [80]
    assert (found.log.breaking, told(found, Conversion.LEFT_OUT)) == ([], [])


@pytest.mark.parametrize("address", ["", "lan"])
def test_an_invalid_address_of_a_network_is_rejected(tmp_path, address):
    networks = with_options(**{f"{BRIDGE}host_binding_ipv4": address})
    found = converted(tmp_path, {"ports": ["80:80"]}, networks=networks)
    assert found.log.refuses("networks.default")


@pytest.mark.parametrize(
    ("networks", "is_breaking"),
    [
        (with_options(**{f"{BRIDGE}enable_icc": False}), True),
        (with_options(**{f"{BRIDGE}enable_ip_masquerade": "0"}), True),
        (with_options(**{f"{BRIDGE}inhibit_ipv4": "true"}), True),
        (with_options(encrypted=""), True),
        ({"default": {"external": True, "name": "none"}}, True),
        (with_options(**{f"{BRIDGE}enable_icc": "true", f"{BRIDGE}name": "br0"}), False),
    ],
)
def test_a_restriction_of_a_network_is_breaking(tmp_path, networks, is_breaking):
    assert bool(converted(tmp_path, networks=networks).log.breaking) == is_breaking


@pytest.mark.parametrize(
    ("fields", "is_breaking"),
    [
        ({"security_opt": ["apparmor=strict"]}, True),
        ({"security_opt": ["label:level:s0:c100"]}, True),
        ({"security_opt": ["apparmor=docker-default", "label=type:spc_t"]}, False),
        ({"security_opt": ["no-new-privileges"], "privileged": True}, True),
        ({"userns_mode": "auto"}, True),
        ({"userns_mode": "keep-id"}, False),
        ({"isolation": "hyperv"}, True),
        ({"dns": "0.0.0.0"}, True),
        ({"dns": ["127.0.0.1", "1.1.1.1"]}, False),
        ({"ports": ["587:587"]}, True),
        ({"ports": [{"target": 587, "published": 587, "mode": "host"}]}, False),
        ({"deploy": {"placement": {"constraints": ["node.labels.zone != dmz"]}}}, True),
        ({"deploy": {"placement": {"constraints": ["node.role != manager"]}}}, False),
        (
            {
                "volumes": [
                    {
                        "type": "bind",
                        "source": "/a",
                        "target": "/a",
                        "bind": {"recursive": "disabled"},
                    }
                ]
            },
            True,
        ),
    ],
)
def test_a_restriction_of_a_service_is_breaking(tmp_path, fields, is_breaking):
    found = converted(tmp_path, fields)
    assert told(found, Conversion.REFUSED) == []
    assert bool(found.log.breaking) == is_breaking


def test_a_volume_with_the_mount_option_ro_is_read_only(tmp_path):
    volumes = {"media": {"driver_opts": {"type": "none", "o": "bind,ro", "device": "/srv/media"}}}
    [mount] = lrp(converted(tmp_path, {"volumes": ["media:/m"]}, volumes=volumes)).volume_mounts
    assert mount.read_only


def test_a_service_without_restart_runs_once_and_is_not_rolled_back(tmp_path):
    web = lrp(converted(tmp_path))
    assert web == lrp(converted(tmp_path, {"restart": "no"}))
    assert (web.crash_policy.max_restarts, web.update.on_failure) == (1, UpdatePolicy.PAUSE)


def test_the_log_driver_none_discards_the_output_and_does_not_repeat_a_job(tmp_path):
    job = {"deploy": {"mode": "replicated-job"}}
    plain = definitions(converted(tmp_path, job))["web"]
    silent = definitions(converted(tmp_path, {**job, "logging": {"driver": "none"}}))["web"]
    assert (plain.container.discard_output, silent.container.discard_output) == (False, True)
    assert silent.task_guid == plain.task_guid
    assert not lrp(converted(tmp_path, {"logging": {"driver": "local"}})).container.discard_output
