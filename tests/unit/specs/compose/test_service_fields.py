"""Conversion of single fields of a service."""

from pathlib import Path

import pytest
from google.protobuf import text_format

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import PORTS_TAG
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.specs.compose.projects import lrp, project, told

BARE = "services: {web: {image: app}}"


def made(folder: Path, fields: str) -> LrpDefinition:
    return lrp(project(folder, f"services:\n  web:\n    image: app\n    {fields}\n"))


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ("command: sh -c 'a \"b c\"; x'", "action{run{args:'sh' args:'-c' args:'a \"b c\"; x'}}"),
        ("command: [a, 1.10, yes]", "action{run{args:'a' args:'1.10' args:'yes'}}"),
        ("entrypoint: a b\n    command: c", "action{run{path:'a' args:'b' args:'c'}}"),
        ("command: c\n    entrypoint: [a]", "action{run{path:'a' args:'c'}}"),
        ("entrypoint: ''\n    command: c d", "action{run{path:'c' args:'d'}}"),
        ("entrypoint: [a, b]", "action{run{path:'a' args:'b'}}"),
        ("command:", "action{run{}}"),
        ("user: 1000:0", "action{run{user:'1000:0'}}"),
        ("working_dir: /srv", "action{run{dir:'/srv'}}"),
        ("cpus: 0.5", "container{cpu_percent: 50}"),
        ("cpu_shares: 2048", "cpu_weight: 100"),
        ("pids_limit: -1", "max_pids: 4194304"),
        ("shm_size: 128mb", "container{shm_mb: 128}"),
        ("ulimits: {nofile: 5}", "container{ulimits{key:'nofile' value:5}}"),
        ("ulimits: {nofile: {soft: 5, hard: 5}}", "container{ulimits{key:'nofile' value:5}}"),
        ("cap_add: [NET_ADMIN]", "container{add_capabilities:'NET_ADMIN'}"),
        ("cap_drop: [ALL]", "container{drop_capabilities:'ALL'}"),
        ("group_add: [5]", "container{groups:'5'}"),
        ("read_only: true", "container{read_only_root:true}"),
        ("init: yes", "container{init:true}"),
        ("stop_signal: SIGINT", "stop_signal:'INT'"),
        ("stop_grace_period: 1m30s", "stop_timeout_ms: 90000"),
        ("labels: [a=b]", "metric_tags{key:'a' value:'b'}"),
        ("stop_grace_period: 0", "stop_timeout_ms: 0"),
        ("cpus: 0\n    cpu_shares: 0\n    shm_size: 0\n    pids_limit: 0", "cpu_weight: 50"),
        ("oom_score_adj: -500", "container{oom_score_adj: -500}"),
        (
            "ulimits: {nofile: {soft: 1, hard: 2}}",
            "container{ulimits{key:'nofile' value:1} hard_ulimits{key:'nofile' value:2}}",
        ),
        ("scale: 3", "instances: 3"),
        ("deploy: {replicas: 0}", "instances: 0"),
        ("deploy: {mode: global}", "mode: GLOBAL"),
        (
            "deploy: {resources: {reservations: {memory: 9m}, limits: {cpus: '.25', memory: 50M}}}",
            "memory_mb: 9 container{cpu_percent: 25 memory_limit_mb: 50}",
        ),
        (
            "deploy: {update_config: {parallelism: 2, order: stop-first, delay: 10s, monitor: 1m}}",
            "update{max_in_flight: 2 order: STOP_FIRST min_healthy_ms: 10000 watch_ms: 60000}",
        ),
        ("deploy: {update_config: {failure_action: pause}}", "update{on_failure: PAUSE}"),
        (
            "deploy: {restart_policy: {delay: 5s, max_attempts: 3, window: 120s}}",
            "crash_policy{immediate_restarts: 0 backoff_ms: 5000 max_backoff_ms: 5000"
            " max_restarts: 4 reset_after_ms: 120000 on_success: RESTART}",
        ),
        (
            "deploy: {placement: {constraints: [node.labels.disk == ssd, node.hostname==c1]}}",
            "placement_tags:'disk=ssd' placement{cell_id:'c1'}",
        ),
        (
            "healthcheck: {test: curl -f x, interval: 5s, timeout: 2s, retries: 4}",
            "check_definition{status_check{command:['/bin/sh', '-c', 'curl -f x']"
            " interval_ms: 5000 timeout_ms: 2000 retries: 4}}",
        ),
        (
            "healthcheck: {test: [CMD, ok], start_period: 20m, start_interval: 1s}",
            "check_definition{status_check{command:'ok' start_period_ms: 1200000"
            " start_interval_ms: 1000}} update{progress_deadline_ms: 1800000}",
        ),
        ("healthcheck: {retries: 9}", "check_definition{status_check{retries: 9}}"),
        ("healthcheck: {disable: true}", "check_definition{status_check{disabled: true}}"),
        ("healthcheck: {test: [NONE]}", "check_definition{status_check{disabled: true}}"),
        ("tmpfs: [/run, '/tmp:size=64m,mode=1777']", "volume_mounts{path:'/run' tmpfs{}}"
         " volume_mounts{path:'/tmp' tmpfs{size_mb:64}}"),
        ("x-mine: {any: thing}", ""),
        ("networks: [default]", ""),
    ],
)  # fmt: skip
def test_each_field_is_converted_to_the_definition(
    tmp_path: Path, fields: str, expected: str
) -> None:
    wanted = lrp(project(tmp_path, BARE))
    said = text_format.Parse(expected, LrpDefinition())
    for known, _ in said.ListFields():
        if known.name not in ("metric_tags", "container", "update"):
            wanted.ClearField(known.name)  # type: ignore[arg-type]
    if said.HasField("crash_policy") or said.HasField("check_definition"):
        wanted.update.ClearField("on_failure")  # the service does not look like a one-off command
    wanted.MergeFrom(said)
    assert made(tmp_path, fields) == wanted


@pytest.mark.parametrize(
    ("ports", "expected"),
    [
        ("[8080:80/sctp]", []),
        ("[53:53/udp, 53]", [53]),
        ("['127.0.0.1:8080:80']", []),
        ("['[::1]:8080:80', ':81:81']", [81]),
        ("[22:22, 3000]", [22, 3000]),  # YAML 1.1 parses 22:22 as 1342
        ("['9000-9002:7000-7002', 7001]", [7000, 7001, 7002]),
        ("[{target: 80, published: '8080', protocol: tcp, mode: host}]", [80]),
        ("['80/TCP', '8080:80']", [80]),
    ],
)
def test_ports_are_converted_to_container_ports(
    tmp_path: Path, ports: str, expected: list[int]
) -> None:
    assert [each.container_port for each in made(tmp_path, f"ports: {ports}").ports] == expected


@pytest.mark.parametrize(
    ("ports", "expected"),
    [
        ("[80, '127.0.0.1:8080:80', '8081-8090:80']", [(8081, 80)]),
        (
            "['0.0.0.0:8080:80', '8080:80', '9000-9001:7000-7001']",
            [(8080, 80), (9000, 7000), (9001, 7001)],
        ),
        ("[{target: 80, published: '8080', host_ip: 127.0.0.1}]", []),
        ("[{target: 80, published: 8080}]", [(8080, 80)]),
    ],
)
def test_published_ports_become_tcp_routes(
    tmp_path: Path, ports: str, expected: list[tuple[int, int]]
) -> None:
    found = made(tmp_path, f"ports: {ports}")
    assert [(each.external_port, each.port) for each in found.routes.tcp] == expected
    tag = found.metric_tags.get(PORTS_TAG, "")
    assert tag.split() == [str(external) for external, _ in expected]


def test_a_well_known_image_declares_its_port(tmp_path: Path) -> None:
    found = project(tmp_path, "services: {db: {image: 'postgres:16'}}")
    assert [each.container_port for each in lrp(found, "db").ports] == [5432]


@pytest.mark.parametrize(
    ("fields", "refusal"),
    [
        ("ports: [http]", '3 services.web.ports[0]: "http" is not [ADDRESS:][PORT:]PORT[/tcp]'),
        ("ports: [70000]", "3 services.web.ports[0]: 70000 is out of range (1–65535)"),
        ("ports: ['70000:80']", "3 services.web.ports[0]: 70000 is out of range (1–65535)"),
        ("comand: x", "3 services.web.comand: unknown; did you mean command?"),
        (
            "command: echo 'a",
            "3 services.web.command: cannot be parsed as a command line: no closing quot",
        ),
        ("mem_limit: lots", '3 services.web.mem_limit: "lots" is not a size, such as 512m or 1g'),
        ("stop_grace_period: 10", '3 services.web.stop_grace_period: "10" is not a duration'),
        ("restart: sometimes", '3 services.web.restart: "sometimes" is not one of no, always'),
        (
            "volumes: [data:/data]",
            "3 services.web.volumes[0]: data is not declared in the top-level `volumes`",
        ),
        ("volumes: [a:b:c:d]", '3 services.web.volumes[0]: "a:b:c:d" is not SOURCE:/TARGET[:ro]'),
        (
            "healthcheck: {test: [curl]}",
            "3 services.web.healthcheck: must start with CMD or CMD-SHELL",
        ),
        (
            "environment: {A: [1]}",
            "3 services.web.environment: expected a string, got a list",
        ),
        ("env_file: no.env", "no.env: no such file"),
        ("user: a b", "3 services.web.user: action.run.user: "),
        ("depends_on: [db]", "3 services.web.depends_on.db: service db is not defined"),
        (
            "secrets: [pw]",
            "3 services.web.secrets[0]: pw is not declared in the top-level `secrets`",
        ),
        ("pull_policy: build\n    build: nowhere", "nowhere: no such directory"),
        ("deploy: 3", "3 services.web.deploy: expected a mapping"),
        ("cap_add: [FLY]", "3 services.web.cap_add: container.add_capabilities[0]: "),
    ],
)
def test_an_unusable_field_is_rejected_with_its_line(
    tmp_path: Path, fields: str, refusal: str
) -> None:
    compose = f"services:\n  web:\n    {fields}\n    image: app\n"
    (line,) = told(project(tmp_path, compose), Conversion.REFUSED)
    assert refusal in line


@pytest.mark.parametrize(
    ("fields", "conversion", "explanation"),
    [
        (
            "mac_address: x",
            Conversion.LEFT_OUT,
            "services.web.mac_address: the cell assigns",
        ),
        ("command: a && b", Conversion.CHANGED, "ends before the unquoted &"),
        (
            "ports: ['8080:80']",
            Conversion.CHANGED,
            "ports[0]: port 8080 is published on the cluster's routers",
        ),
        (
            "ports: ['127.0.0.1:8080:80']",
            Conversion.CHANGED,
            "ports[0]: port 127.0.0.1:8080 is published on the cell",
        ),
        (
            "ports: ['8080-8090:80']",
            Conversion.CHANGED,
            "ports[0]: port 8080 is published on the cluster's routers",
        ),
        ("deploy: {resources: {limits: {devices: []}}}", Conversion.LEFT_OUT, "limits.devices: "),
        ("environment: [VIRTUAL_HOST=a.test]", Conversion.CHANGED, "--route a.test"),
        (
            "volumes: [/var/run/docker.sock:/d]",
            Conversion.LEFT_OUT,
            "Docker socket is not available",
        ),
        ("image: other\n    user: me", Conversion.TAKEN, "services.web.user"),
    ],
)
def test_the_conversion_of_a_field_is_explained(
    tmp_path: Path, fields: str, conversion: Conversion, explanation: str
) -> None:
    image = "" if "image" in fields else "\n    image: app"
    found = project(tmp_path, f"services:\n  web:\n    {fields}{image}\n")
    assert told(found, Conversion.REFUSED) == []
    assert any(explanation in line for line in told(found, conversion))
