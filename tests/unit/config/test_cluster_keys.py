"""Cluster-wide values: how they are parsed, and how they combine with a machine's own file."""

import json
import random

import pytest

from diegod.config.cluster_changes import change_problems
from diegod.config.cluster_keys import cluster_key, key_names
from diegod.config.effective import effective
from diegod.config.inheritance import inherit
from diegod.config.load import load_own_settings, load_settings


def problems(key, *values):
    return [each.message for each in change_problems(key, "", (), values, is_set=True)]


@pytest.fixture
def machine(tmp_path):
    def write(text, values):
        file = tmp_path / "diegod.toml"
        file.write_text(f'cluster.name = "c"\nnode = {{id = "m", data_dir = "{tmp_path}"}}\n{text}')
        saved = {key: json.dumps(value) for key, value in values.items()}
        (tmp_path / "cluster-settings.brain.json").write_text(json.dumps(saved))
        return file

    return write


@pytest.mark.parametrize(
    ("key", "words", "value"),
    [
        ("network.mesh", ["wireguard"], "wireguard"),
        ("network.mesh", ['"off"'], "off"),
        ("router.domain", ["2024"], "2024"),
        ("router.acme.email", [""], ""),
        ("bbs.backup.every_h", ["0.5"], 0.5),
        ("cell.router", ["true"], True),
        ("cell.images.mirrors.docker.io", ["z.test", "a.test"], ["z.test", "a.test"]),
        ("cell.images.insecure", ['["a.test"]'], ["a.test"]),
        ("router.acme.dns.resolvers", ["[::1]:53"], ["[::1]:53"]),
        ("alerts.to", ["https://a:b@hook.test"], ["https://a:b@hook.test"]),
    ],
)
def test_a_typed_value_gets_the_type_of_its_key(key, words, value):
    assert json.loads(cluster_key(key).encode(words)) == value


@pytest.mark.parametrize(
    ("key", "words", "hint"),
    [
        ("network.mesh", ["wiregard"], "did you mean wireguard"),
        ("network.mesh", ["off", "off"], "one value"),
        ("mesh", ["off"], "Did you mean network.mesh?"),
        ("bbs.backup.keep", ["0"], "out of range"),
        ("bbs.backup.after", ["/bin/true"], "diegod.toml"),
        ("router.emitters.file.command", ["x"], "diegod.toml"),
        ("node.id", ["m"], "diegod.toml"),
        ("cell.images.mirrors", ["a.test"], "mirrors.REGISTRY"),
        ("alerts.to", ["hunter2"], "notification address"),
        ("alerts.to", ["https://[hunter2"], "valid URL"),
        ("alerts.to", ['["a://hunter2", "a://hunter2"]'], "twice"),
    ],
)
def test_an_invalid_change_is_rejected_with_a_hint(key, words, hint):
    (message,) = problems(key, *words)
    assert hint in message
    assert "hunter2" not in message


def test_any_input_is_either_rejected_or_readable_by_the_machines():
    generator = random.Random(1)
    parts = [*"[]{}\"',=\n\0 .1é", "a.test", "nan", "true", "1979-05-27", "[[1]]", "{a=1}", "/x"]
    keys = [each.replace("REGISTRY", "a.test") for each in key_names()]
    for _ in range(4000):
        key = generator.choice(keys)
        word = "".join(generator.choices(parts, k=generator.randrange(4)))
        if not problems(key, word):
            cluster_key(key).decode(cluster_key(key).encode([word]))


def test_the_file_and_the_environment_win_and_each_value_has_its_origin(machine):
    values = {
        "network.mesh": "wireguard",
        "telemetry.log_level": "debug",
        "cell.images.mirrors.docker.io": ["b.test"],
        "alerts.to": ["a://secret"],
        "router.of_a_later_release": 1,
    }
    file = machine('network.mesh = "off"\ncell.images.mirrors."r.test" = ["a.test"]', values)
    loaded = load_settings(file, {"DIEGOD_TELEMETRY__LOG_LEVEL": "error"})
    rows = {row.key: (row.value, row.origin, row.overrides_cluster) for row in effective(loaded)}
    assert rows["network.mesh"] == ("off", f"{file}:3", True)
    assert rows["telemetry.log_level"] == ("error", "DIEGOD_TELEMETRY__LOG_LEVEL", True)
    assert rows["cell.images.mirrors.docker.io"] == (["b.test"], "cluster", False)
    assert rows["cell.images.mirrors.r.test"] == (["a.test"], f"{file}:4", False)
    assert rows["alerts.to"] == ("(hidden)", "cluster", False)
    assert loaded.settings.alerts.to == ("a://secret",)


def test_the_cluster_can_complete_a_section_of_the_file(machine):
    values = {"router.acme.email": "a@b.test", "router.domain": "b.test"}
    file = machine('router.acme.dns.provider = "exec"', values)
    assert load_settings(file, {}).settings.router.acme.email == "a@b.test"


def test_an_incomplete_section_does_not_disable_the_others(machine):
    own = load_own_settings(machine("", {}), {})
    values = {"router.acme.email": '"a@b.test"', "router.acme.dns.provider": '"exec"'}
    inherited = inherit(own.settings, own.origins, values)
    assert inherited.settings.router.acme.email == "a@b.test"
    assert "wildcards is required" in inherited.rejected["router.acme.dns.provider"]


def test_a_machine_with_another_proxy_gets_no_haproxy(machine):
    file = machine("router.emitters.file = {}", {"router.emitters.haproxy.http_port": 81})
    assert list(load_settings(file, {}).settings.router.emitters) == ["file"]


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b'{"a": 1}', b'{"network.mesh": "{"}'])
def test_damaged_saved_values_are_ignored(machine, content):
    file = machine("", {})
    file.with_name("cluster-settings.brain.json").write_bytes(content)
    assert load_settings(file, {}).settings.network.mesh == "auto"
