"""The definition of the staging task, and its log filter."""

import os
import subprocess
from importlib.resources import files
from pathlib import Path

import pytest

from diegod.builders.base_images import plan_images
from diegod.builders.staging import staging_task
from diegod.contracts.builder import BuildError
from diegod.v1.app_pb2 import AppConfig, BuildConfig
from tests.unit.builders.plans import package_json, plan_build

SITE = plan_build({"index.html": "", **package_json(scripts={"build": "make"})})
SCRIPTS = files("diegod.builders") / "scripts"


@pytest.mark.parametrize(
    ("configured", "own", "images"),
    [
        ({}, "", ("node:24", "nginx:stable")),
        ({"node": "node:{version}-slim"}, "", ("node:24-slim", "nginx:stable")),
        ({"nginx": "nginx:1"}, "our/server:2", ("node:24", "our/server:2")),
        ({}, "localhost:5000/node:{version}", ("localhost:5000/node:24", "nginx:stable")),
    ],
)
def test_base_images_are_selected_from_the_configuration(
    configured: dict[str, str], own: str, images: tuple[str, str]
) -> None:
    assert plan_images(SITE, configured, own) == tuple(f"docker://{name}" for name in images)


def test_an_invalid_base_image_is_rejected() -> None:
    with pytest.raises(BuildError):
        plan_images(SITE, {}, "no image")


def test_the_build_receives_the_variables_of_the_app_but_not_its_secrets() -> None:
    build = BuildConfig(environment_variables={"B": "build"})
    build.secrets.add(name="npm", key="token", environment_variable="TOKEN")
    config = AppConfig(environment_variables={"A": "app", "B": "app", "PATH": "/x", "TOKEN": "x"})
    config.secrets.add(name="db", key="url", environment_variable="DATABASE_URL")
    task = staging_task(
        SITE, app="a", domain="d", source_layer="", build=build, config=config, base_images={}
    )
    assert dict(task.environment_variables) == {"A": "app", "B": "build", "HOME": "/root"}
    assert [secret.name for secret in task.secrets] == ["npm"]
    assert task.output_image.environment_variables == {"HOME": "/app", "PATH": "/app/bin:${PATH}"}
    assert 0 < task.priority < 50
    assert all((task.memory_mb, task.disk_mb, task.max_pids, task.execution_timeout_ms))


@pytest.mark.parametrize(
    ("secret", "log", "masked"),
    [
        ("pa$$ [w]*rd\\", "a pa$$ [w]*rd\\ b pa$$ [w]*rd\\", "a *** b ***"),
        ("p@ss/word+1", "GET /?t=p%40ss%2Fword%2B1", "GET /?t=***"),
        ("http://ann:se%40cret99@host/x", "ann sent se@cret99", "ann sent ***"),
        ("a=1\r\n//host/:_authToken=abcdef123\r\n", "a=1 Bearer abcdef123", "a=1 Bearer ***"),
        ("geheimnüsse", "geheimnüsse!", "***!"),
        ("unrelated", "http://bob:x@host/@scope", "http://***@host/@scope"),
    ],
)
def test_secrets_are_masked(tmp_path: Path, secret: str, log: str, masked: str) -> None:
    script = (
        'awk -v variables=SECRET -v mask=mask -v search=search -f "$0/secret_patterns.awk"; '
        'sh "$0/mask.sh" mask END'
    )
    output = subprocess.check_output(
        ["sh", "-ec", script, str(SCRIPTS)],
        input=f"{log}\n{log}END\nlater\n".encode(),
        cwd=tmp_path,
        env={"PATH": os.environ["PATH"], "LC_ALL": "C", "SECRET": secret},
    )
    assert output.decode() == f"{masked}\n{masked}\n"
