"""The hints for commands of Heroku, kubectl and Docker."""

import re
import shlex

import pytest

from diegod.cli.shortcuts import run as run_command
from diegod.cli.terminal import other_tools
from diegod.cli.terminal.errors import CliError
from diegod.cli.terminal.help import Command
from diegod.models.definitions.image_reference import full_name
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster


@pytest.fixture(autouse=True)
def _imported_image(cluster):
    reply = ListImportedImagesReply(images=[{"names": [full_name("yarn")]}])
    cluster.calls["ImportedImageService/List"] = reply


def parser_error(run: Run, command: str) -> str:
    """Parse a command line without running the command."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Command, "invoke", lambda self, ctx: 0)
        return run(*shlex.split(re.sub(r"\bN\b", "2", command))).err


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("config:set A=hush -a shop", "app env shop NAME=VALUE"),
        ("config set A=hush", "app env APP NAME=VALUE"),
        ("config set A=hush B=hush", "app env APP NAME=VALUE"),
        ("config set A=hush --app=shop", "app env shop NAME=VALUE"),
        ("config:get A", "app env APP"),
        ("config -a shop", "app env shop"),
        ("ps -a shop", "app show shop"),
        ("ps:scale web=2 worker=1 -a shop", "app scale shop web=2 worker=1"),
        ("ps:restart -a shop", "app restart shop"),
        ("releases", "app releases APP"),
        ("-q -o json releases:info -a shop", "app releases shop"),
        ("rollback v12 -a shop", "app rollback shop --to 12"),
        ("logs --tail -a shop", "app logs shop -f"),
        ("logs --tail", "app logs APP -f"),
        ("logs --app shop", "app logs shop"),
        ("run bash -a shop", "app run shop -- bash"),
        ("run -a shop -- ls -a 'a b'", "app run shop -- ls -a 'a b'"),
        ("run rails db:migrate --app shop", "app run shop -- rails db:migrate"),
        ("run python manage.py shell -a shop", "app run shop -- python manage.py shell"),
        ("pg:psql -a shop", "db shell NAME"),
        ("pg:backups:capture", "db export NAME FILE"),
        ("--context prod apps:destroy -a shop -d eu", "--context prod app rm shop -d eu"),
        ("domains:add shop.test -a shop", "app route shop HOST"),
        ("rollout restart deployment/web", "lrp restart NAME"),
        ("get pods", "ps"),
        ("get nodes", "cell ls"),
        ("delete deployment/web", "lrp rm NAME"),
        ("set image deployment/web web=app:2", "lrp update NAME --image IMAGE"),
        ("config use-context prod", "context use NAME"),
    ],
)
def test_the_error_ends_with_the_equivalent_diegod_command(
    line: str, command: str, run: Run
) -> None:
    result = run(*shlex.split(line))
    assert result.status == (125 if line.startswith("run ") else 2)
    assert result.err.endswith(f" diegod {command}\n")
    assert "hush" not in result.err
    assert "Did you mean" not in result.err
    assert parser_error(run, command) == ""


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("rollout undo deployment/web", '"rollout". Use diegod lrp rollback NAME'),
        ("ps:stop worker -a shop", "diegod app stop shop --process worker"),
        ("ps:restart worker.1 -a shop", "diegod app restart shop --process worker"),
        ("ps:scale web=2:standard-2x worker=1 -a shop", "diegod app scale shop web=2 worker=1"),
        ("apply -f web.yaml", "Use diegod apply FILE"),
        ("ps -n shop", "Did you mean --domain?"),
        ("app logs -a shop", "without -a"),
        ("logs web -n", "requires an argument"),
        ("config set grants", "See diegod config set --help"),
        ("ps -a --bad", "See diegod ps --help"),
        ("run --bad busybox ls -a dir", "See diegod run --help"),
        ("run -v .:/src alpine", '"." is a local directory'),
        ("task run -v ..:/src --image alpine", '".." is a local directory'),
    ],
)
def test_other_mistaken_commands_get_a_hint(
    line: str, hint: str, cluster: FakeCluster, run: Run
) -> None:
    assert hint in run(*line.split()).err


def test_the_parser_accepts_every_suggested_command(run: Run) -> None:
    hints = {*other_tools._COMMANDS.values(), *other_tools._APP_COMMANDS.values()}
    commands = {e for hint in hints for e in re.findall(r"diegod (.+?)(?=,| for |$)", hint)}
    assert {e: why for e in commands - {"COMMAND -h"} if (why := parser_error(run, e))} == {}


@pytest.mark.parametrize(
    "line",
    [
        "busybox ls -a dir",
        "bash ls -a dir",
        "bash:latest -a dir",
        "bash -- -a dir",
        "--entrypoint ls bash -a dir",
        "node app.js -a dir",
        "acme/tool -a dir",
        "yarn -a dir",  # an imported image
    ],
)
def test_run_passes_dash_a_to_the_container(
    line: str, cluster: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    def print_process(task: TaskDefinition) -> None:
        print(task.action.run.path, *task.action.run.args)
        raise CliError("")

    monkeypatch.setattr(run_command, "admitted", print_process)
    assert run("run", *line.split()).text.endswith("-a dir\n")
