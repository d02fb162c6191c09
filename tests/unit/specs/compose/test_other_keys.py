"""Builds, input, and the keys that are harmless or breaking depending on their value."""

from pathlib import Path

import pytest

from diegod.specs.compose.conversion_report import Conversion
from tests.unit.specs.compose.projects import definitions, lrp, project, told
from tests.unit.specs.compose.samples import web

SAME, HARMLESS, BREAKING = "same", "harmless", "breaking"


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ("runtime: runc", SAME),
        ("runtime: io.containerd.runc.v2", SAME),
        ("runtime: nvidia", BREAKING),
        ("ipc: private", SAME),
        ("ipc: host", BREAKING),
        ("pid: ''", SAME),
        ("pid: host", BREAKING),
        ("gpus: all", BREAKING),
        ("deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}", BREAKING),
        ("platform: linux/amd64", HARMLESS),
        ("platform: wasi/wasm", BREAKING),
        ("dns: [127.0.0.1, 1.1.1.1]", HARMLESS),
        ("dns: 10.0.0.53", BREAKING),
        ("logging: {driver: local}", HARMLESS),
        ("security_opt: ['no-new-privileges:true', label=disable]", SAME),
        ("security_opt: ['seccomp:unconfined']", HARMLESS),
        ("security_opt: ['seccomp=strict.json']", BREAKING),
        ("post_start: []", SAME),
        ("post_start: [{command: a}]", BREAKING),
        ("ports: [{target: 80, hostip: 127.0.0.1}]", BREAKING),
    ],
)
def test_a_keys_value_decides_whether_it_is_harmless_or_breaking(
    tmp_path: Path, fields: str, expected: str
) -> None:
    found = project(tmp_path, web(fields, "  db: {image: db}"))
    assert told(found, Conversion.REFUSED) == []
    ignored = [each.is_breaking for each in found.log.of(Conversion.LEFT_OUT)]
    assert ignored == {SAME: [], HARMLESS: [False], BREAKING: [True]}[expected]


@pytest.mark.parametrize(("server", "is_breaking"), [("10.1.0.2#53", True), ("10.1.0.20", False)])
def test_a_static_address_is_breaking_if_another_service_uses_it(
    tmp_path: Path, server: str, is_breaking: bool
) -> None:
    db = "  db: {image: db, networks: {default: {ipv4_address: 10.1.0.2}}}"
    found = project(tmp_path, web(f"environment: {{DNS: '{server}'}}", db))
    assert bool(found.log.breaking) == is_breaking


def test_tty_stdin_open_and_cpu_quota_are_converted(tmp_path: Path) -> None:
    fields = "tty: true, stdin_open: true, cpu_quota: 25000, cpu_period: 50000"
    options = lrp(project(tmp_path, web(fields))).container
    assert (options.tty, options.keep_stdin_open, options.cpu_percent) == (True, True, 50)


def test_an_entrypoint_of_one_empty_string_clears_the_entrypoint(tmp_path: Path) -> None:
    run = lrp(project(tmp_path, web("entrypoint: [''], command: a b"))).action.run
    assert (run.path, list(run.args)) == ("a", ["b"])


def test_build_options_are_converted(tmp_path: Path) -> None:
    compose = web(
        "build: {dockerfile_inline: FROM a, args: [UNSET, SET], labels: [a=b], network: host,"
        " additional_contexts: {up: ..}, secrets: [{source: key, target: npm}]}",
        "secrets: {key: {environment: SET}}",
    )
    [build] = project(tmp_path, compose, environment={"SET": "1"}).builds
    assert (build.context, build.inline_dockerfile) == (tmp_path, "FROM a")
    assert (build.arguments, build.secrets) == ((("SET", "1"),), (("npm", b"1"),))
    contexts = ("build-context", f"up={tmp_path.parent}")
    assert build.flags == (("label", "a=b"), ("network", "host"), contexts)


def test_a_service_runs_the_image_that_another_one_builds(tmp_path: Path) -> None:
    found = project(
        tmp_path, web("build: .", "  worker: {image: 'app:latest'}"), {"Dockerfile": ""}
    )
    assert [each.build for each in found.services] == found.builds * 2


def test_without_its_dockerfile_the_image_is_pulled(tmp_path: Path) -> None:
    found = project(tmp_path, web("build: ./src"))
    assert (found.builds, definitions(found)["web"].rootfs) == ([], "docker://app")
    [error] = told(project(tmp_path, web("build: ./src, pull_policy: build")), Conversion.REFUSED)
    assert error.endswith("no such directory")


@pytest.mark.parametrize(
    ("runtime", "backend"),
    [("runsc", "gvisor"), ("io.containerd.runsc.v1", "gvisor"), ("kata", "kata"), ("crun", "")],
)
def test_a_runtime_chooses_the_backend(tmp_path: Path, runtime: str, backend: str) -> None:
    found = project(tmp_path, web(f"runtime: {runtime}"))
    assert definitions(found)["web"].container.backend == backend
