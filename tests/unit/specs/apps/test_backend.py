"""An app's backend through pushes, previews and process types that return."""

import pytest

from diegod.specs.apps.config import merge_config
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.git.flags import preview_job
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.git_pb2 import GitBranch, GitPreviews
from diegod.v1.record_pb2 import DesiredLrp


def test_the_manifest_applies_when_it_changes_and_never_by_omission():
    config = None
    for declared, flag, expected in [
        ("runc", "", "runc"),
        ("runc", "gvisor", "gvisor"),
        ("runc", "", "gvisor"),
        ("", "", "gvisor"),
        ("auto", "", "auto"),
    ]:
        layers = {"manifest": AppConfig(backend=declared), "flags": AppConfig(backend=flag)}
        config = merge_config(previous=config, detected={"web": "run"}, **layers).config
        assert config.backend == expected


@pytest.mark.parametrize(("before", "of_web"), [("gvisor", "kata"), ("", "gvisor")])
def test_a_push_retains_the_choice_on_an_lrp_unless_the_apps_changes(before, of_web):
    processes = [{"type": each, "command": "run"} for each in ("web", "new", "returning")]
    config = {"backend": "gvisor", "processes": processes}
    removed = {"process": processes[2], "definition": {"instances": 1}}
    definitions = lrp_definitions(
        Release(app="a", domain="d", image="docker://a", config=config),
        present={"a": DesiredLrp(definition={"container": {"backend": "kata"}})},
        previous=AppConfig(backend=before, processes=processes[:1], removed_processes=[removed]),
    )
    assert [each.container.backend for each in definitions.values()] == [of_web, *["gvisor"] * 2]


def test_a_preview_gets_the_backend_of_its_app():
    job = preview_job(GitPreviews(), GitBranch(), AppConfig(backend="gvisor"), HttpRoute(), {})
    assert job.flags.config.backend == "gvisor"


def test_an_invalid_name_is_reported_with_its_line():
    [error] = read_manifest("applications:\n- name: a\n  backend: g Visor").errors
    assert "manifest.yml:3" in error
    assert "must be the name of a container backend" in error
