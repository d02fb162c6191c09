"""The precedence of the previous release, the Procfile, the manifest and the flags."""

import pytest

from diegod.specs.apps.config import (
    AppConfigError,
    changed_variables,
    merge_config,
    retain_instances,
)
from diegod.specs.apps.procfile import Procfile
from diegod.v1.app_pb2 import AppConfig

URL = {"name": "db", "key": "url", "environment_variable": "URL"}


def merged(**layers):
    return merge_config(detected={"web": "detected"}, **layers).config


def variables(**values):
    return AppConfig(environment_variables=values)


def builder(name):
    return AppConfig(build={"builder": name})


@pytest.mark.parametrize(
    ("procfile", "commands"),
    [
        (None, {"web": "detected"}),
        (Procfile({}, "migrate"), {"web": "detected"}),
        (Procfile({"worker": "work"}), {"worker": "work"}),
    ],
)
def test_commands_come_from_the_source_and_not_from_the_previous_release(procfile, commands):
    previous = merged(procfile=Procfile({"web": "old", "clock": "tick"}, "old"))
    config = merged(previous=previous, procfile=procfile)
    assert {each.type: each.command for each in config.processes} == commands
    assert config.release_command != "old"


def test_an_app_without_a_command_is_rejected():
    with pytest.raises(AppConfigError, match="Procfile"):
        merge_config(detected={})


def test_a_manifest_variable_applies_only_when_it_changes():
    config = merged(manifest=variables(A="1", B="1"))
    config.environment_variables["A"] = "set later"
    config = merged(previous=config, manifest=variables(A="1"))
    assert config.environment_variables == {"A": "set later"}
    assert merged(previous=config, manifest=variables(A="2")).environment_variables == {"A": "2"}


def test_a_secret_and_a_variable_replace_each_other():
    secret = merged(previous=variables(URL="plain"), flags=AppConfig(secrets=[URL]))
    plain = merged(previous=secret, flags=variables(URL="plain"))
    assert (len(secret.secrets), len(secret.environment_variables)) == (1, 0)
    assert (len(plain.secrets), len(plain.environment_variables)) == (0, 1)
    assert changed_variables(secret, plain) == ["URL"]


def test_unset_removes_a_name_from_the_app_and_its_builds():
    previous = AppConfig(secrets=[URL], build={"environment_variables": {"URL": "x", "B": "1"}})
    result = merge_config(previous=previous, detected={"web": "x"}, unset=["URL", "TYPO"])
    assert not result.config.secrets
    assert result.config.build.environment_variables == {"B": "1"}
    assert result.notes == ("'TYPO' is not set",)


def test_build_settings_follow_the_manifest_and_those_of_flags_are_retained():
    declared = AppConfig(build={"builder": "python", "environment_variables": {"A": "1"}})
    by_flag, by_manifest = merged(flags=builder("node")), merged(manifest=declared)
    assert by_manifest.build == declared.build
    assert not merged(previous=by_manifest, manifest=AppConfig()).build.ListFields()
    assert merged(previous=by_flag, manifest=AppConfig()).build.builder == "node"
    assert merged(previous=by_flag, flags=builder("auto")).build.builder == ""


def test_a_rollback_retains_the_numbers_of_instances():
    old = AppConfig(processes=[{"type": each, "instances": 2} for each in ("web", "a", "gone")])
    retain_instances(old, AppConfig(processes=[{"type": "web", "instances": 9}, {"type": "a"}]))
    assert [x.instances if x.HasField("instances") else None for x in old.processes] == [9, None, 2]


def test_a_release_process_of_the_manifest_is_the_release_command():
    manifest = AppConfig(processes=[{"type": "release", "command": "migrate"}])
    result = merge_config(detected={"web": "serve"}, manifest=manifest)
    assert (result.config.release_command, result.notes) == ("migrate", ())
