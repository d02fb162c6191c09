"""diegod reads a project as `docker compose config` does."""

import tempfile
from collections.abc import Mapping, Sequence
from contextlib import chdir
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings

from diegod.specs.compose.canonical import canonical_model
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.model import load_model
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.yaml_nodes import dump
from tests.compose.docker_compose import RejectedByComposeError, compose_config
from tests.compose.generated_projects import projects
from tests.unit.specs.compose.projects import written
from tests.unit.specs.compose.samples import REJECTED, SAMPLES, Sample


def flags_of(options: ComposeOptions) -> list[str]:
    given: Mapping[str, Sequence[str]] = {
        "-f": options.files,
        "--profile": options.profiles,
        "--env-file": options.env_files,
        "-p": [options.project_name],
        "--project-directory": [options.project_directory],
    }
    return [f"{flag}={value}" for flag, values in given.items() for value in values if value]


def compare(root: Path, sample: Sample) -> Any:
    """Assert that both read the same, and return it."""
    written(root, sample.files)
    directory, environment = root / sample.directory, {"HOME": "/home/a", **sample.environment}
    directory.mkdir(exist_ok=True)
    expected = compose_config(directory, flags_of(sample.options), environment)
    with chdir(directory):
        model = load_model(sample.options, environment)
        found = canonical_model(model)
    assert [str(each) for each in model.log.of(Conversion.REFUSED)] == []
    assert found == expected
    return found


@pytest.mark.parametrize("name", SAMPLES)
def test_a_sample(tmp_path: Path, name: str) -> None:
    found = compare(tmp_path / "shop", SAMPLES[name])
    written(tmp_path / "again", {"compose.yaml": dump(found)})
    again = compose_config(tmp_path / "again", ["--profile=*"], {"HOME": "/home/a"})
    assert again == found, "Compose reads diegod's output as the same project"


@pytest.mark.parametrize("name", REJECTED)
def test_compose_also_rejects(tmp_path: Path, name: str) -> None:
    written(tmp_path, REJECTED[name][0])
    with pytest.raises(RejectedByComposeError):
        compose_config(tmp_path)


@settings(max_examples=150, deadline=None, derandomize=True, suppress_health_check=[*HealthCheck])
@given(project=projects())
def test_a_generated_project(project: tuple[dict[str, str], dict[str, str]]) -> None:
    files, environment = project
    with tempfile.TemporaryDirectory() as root:
        compare(Path(root) / "my.shop", Sample(files, environment=environment))
