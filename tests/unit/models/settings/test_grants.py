"""Parsing and coverage of grants, the grants that a workload needs, and their validation."""

import pytest

from diegod.config.cluster_changes import change_problems
from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.definitions.rows import task_row
from diegod.models.settings.grants import parse_grant, stored_grants
from diegod.models.settings.needed_grants import (
    grants_for_definition,
    missing_grants,
    needed_grants,
)
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell, HostFolder

CELL = Cell(
    features=sorted(CELL_FEATURES),
    allowed_capabilities=["CHOWN", "SYS_NICE"],
    host_folders=[HostFolder(name="backups", path="/srv/backups", read_only=True)],
)


def mount(path, *, read_only=False):
    return {"volume_mounts": [{"path": "/x", "host_folder": path, "read_only": read_only}]}


def options(**given):
    return {"container": given}


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("path=/srv//site/.:rw", "path=/srv/site"),
        ("path=/mnt/nfs:shared,ro", "path=/mnt/nfs:ro,shared"),
        ("path=/a:ro:rw", "path=/a:ro:rw"),
        ("path=/a:b/c", "path=/a:b/c:rw"),
        ("capability=cap_net_admin", "capability=NET_ADMIN"),
        ("device=/dev/dri/", "device=/dev/dri"),
    ],
)
def test_grant_is_stored_in_canonical_form(text, stored):
    assert str(parse_grant(text)) == stored
    assert parse_grant(stored) == parse_grant(text)


@pytest.mark.parametrize(
    "text",
    ["", "/srv", "path=", "path=srv", "path=/a/../b", "path=/a:r0", "path=/a:ro,rw", "path=/a\0",
     "device=/srv/x", "capability=NET_ADMN", "privileged=no"],
)  # fmt: skip
def test_invalid_grant_is_rejected(text):
    problems = change_problems("grants", "shop", ["c1"], [text], is_set=True)
    assert [problem.path for problem in problems] == ["values[0]"]


@pytest.mark.parametrize(
    ("key", "domain", "cells", "path"),
    [
        ("grant", "shop", ["c1"], "key"),
        ("path-locations", "", ["c1"], "domain"),
        ("path-locations", "a/b", ["c1"], "domain"),
        ("path-locations", "shop", [], "cell_ids"),
        ("path-locations", "shop", ["c1", "c2"], "cell_ids"),
    ],
)
def test_invalid_key_domain_or_cells_are_rejected(key, domain, cells, path):
    problems = change_problems(key, domain, cells, ["/srv"], is_set=True)
    assert [problem.path for problem in problems] == [path]


@pytest.mark.parametrize(
    ("fields", "granted", "missing"),
    [
        (mount("/srv/site/a"), "path=/srv/site", ""),
        (mount("/srv/site2"), "path=/srv/site", "path=/srv/site2"),
        (mount("/srv"), "path=/srv/site privileged", "path=/srv"),
        (mount("/srv/a"), "path=/:ro", "path=/srv/a"),
        (mount("/srv/a", read_only=True), "path=/", ""),
        (mount("/srv/backups", read_only=True), "", ""),
        (mount("/srv/backups"), "", "path=/srv/backups"),
        (mount("/etc/localtime", read_only=True), "", ""),
        (mount("/etc/localtime"), "", "path=/etc/localtime"),
        (mount("/proc", read_only=True), "path=/:ro", "privileged"),
        (options(add_capabilities=["CHOWN", "SYS_NICE"]), "", ""),
        (options(add_capabilities=["ALL"]), "capability=BPF", "capability=ALL"),
        (options(add_capabilities=["BPF"]), "capability=ALL", ""),
        (options(devices=[{"host_path": "/dev/dri/card0"}]), "device=/dev/dri", ""),
        (options(devices=[{"host_path": "/dev/sda"}]), "path=/dev", "device=/dev/sda"),
        (options(add_capabilities=["BPF"], devices=[{"host_path": "/dev/sda"}]), "privileged", ""),
        (options(privileged=True), "capability=ALL device=/dev of-a-later-release", "privileged"),
        (options(add_capabilities=["SYS_ADMIN"], user_namespace=True), "", "builder"),
        (options(add_capabilities=["SYS_ADMIN"], user_namespace=True), "builder", ""),
        (options(add_capabilities=["SYS_ADMIN"], user_namespace=True), "capability=SYS_ADMIN", ""),
        (options(add_capabilities=["SYS_ADMIN"]), "builder", "capability=SYS_ADMIN"),
        (options(add_capabilities=["ALL"], user_namespace=True), "builder", "capability=ALL"),
        (options(network_mode="HOST"), "privileged", "host-network"),
    ],
)
def test_missing_grants_lists_uncovered_host_access(fields, granted, missing):
    definition = TaskDefinition(domain="shop", **fields)
    needed = needed_grants(task_row(definition).needs)
    assert needed == grants_for_definition(definition)
    found = missing_grants(CELL, stored_grants(granted.split()), needed)
    assert " ".join(map(str, found)) == missing


def test_namespaced_options_need_no_grant():
    fields = options(sysctls={"net.core.somaxconn": "9"}, network_mode="NONE")
    assert needed_grants(task_row(TaskDefinition(**fields)).needs) is None
