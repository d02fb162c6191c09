"""The task of `compose run`."""

import pytest

from diegod.models.validation import admission
from diegod.specs.compose.one_off import RunOverrides, one_off_task
from tests.unit.specs.compose.projects import load_project


def task_of(tmp_path, keys, **overrides):
    (tmp_path / "pw").write_text("x")
    file = tmp_path / "compose.yaml"
    file.write_text(f"services: {{web: {{image: app, {keys}}}}}\nsecrets: {{pw: {{file: pw}}}}\n")
    (service,) = load_project([str(file)], {}).services
    return one_off_task(service, RunOverrides("web.1-run", **overrides))


@pytest.mark.parametrize(
    ("keys", "overrides", "path", "args"),
    [
        ("command: serve", {}, "", ["serve"]),
        ("command: serve", {"command": ["sh"]}, "", ["sh"]),
        ("entrypoint: tini --, command: serve", {}, "tini", ["--", "serve"]),
        ("entrypoint: tini --, command: serve", {"command": ["sh"]}, "tini", ["--", "sh"]),
        ("entrypoint: [], command: serve", {"command": ["sh", "-l"]}, "sh", ["-l"]),
        ("entrypoint: tini, command: serve", {"entrypoint": ["sh"]}, "sh", []),
        ("entrypoint: tini", {"entrypoint": [], "command": ["ls", "/"]}, "ls", ["/"]),
    ],
)
def test_the_command_follows_the_entrypoint(tmp_path, keys, overrides, path, args):
    run = task_of(tmp_path, keys, **overrides).action.run
    assert (run.path, list(run.args)) == (path, args)


def test_the_task_inherits_the_settings_of_the_service(tmp_path):
    keys = "ports: ['80:80'], secrets: [pw], user: app, environment: {A: a, B: b}, cap_drop: [ALL]"
    task = task_of(tmp_path, keys, environment={"B": "new"}, working_dir="/srv")
    assert admission.problems(task) == []
    assert dict(task.environment_variables) == {"A": "a", "B": "new"}
    assert (task.action.run.user, task.action.run.dir) == ("app", "/srv")
    assert (task.secrets[0].name, task.container.drop_capabilities) == ("pw", ["ALL"])
