"""A suggested command selects the same cluster and project as the command that printed it."""

import shlex
from pathlib import Path

import pytest

from diegod.config import contexts
from diegod.models.errors import DomainError, Reason
from diegod.status.rollout.progress import RolloutProgress
from diegod.v1.record_pb2 import DesiredLrp
from tests.unit.cli.compose.test_home_server import MEDIA, _one_cell  # noqa: F401
from tests.unit.cli.compose.test_up import shop  # noqa: F401 - a fixture
from tests.unit.cli.conftest import Run
from tests.unit.cli.test_other_tools import parser_error

COMPOSE = "--context prod compose -f 'a b.yml' -p shop --profile web --env-file prod.env"


@pytest.fixture(autouse=True)
def _project(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    resolve = contexts.resolve
    monkeypatch.setattr(contexts, "resolve", lambda environ, flag: resolve(environ))
    Path("a b.yml").write_text(MEDIA)
    Path("prod.env").touch()
    Path("c d.yml").write_text(
        "kind: lrp\nname: web\nrootfs: docker://app\naction: {run: {path: sleep}}\n"
    )


@pytest.mark.parametrize(
    ("line", "command"),
    [
        (f"{COMPOSE} up --dry-run --grant web", f"{COMPOSE} up --grant web"),
        ("compose --dry-run up -d --scale db=2", "compose up -d --scale db=2"),
        ("compose -p eu up --dry-run --prefix a-", "compose -p eu up --prefix a-"),
        (f"{COMPOSE} start web", f"{COMPOSE} up"),
        (f"{COMPOSE} exec web sh", f"{COMPOSE} ps -a"),
        (f"{COMPOSE} up", "--context prod volume create library -d shop"),
        (
            f"{COMPOSE} up",
            "--context prod config set grants --domain shop --cell cell-1 path=/srv/films:ro",
        ),
        ("plan 'c d.yml' --context prod", "--context prod apply 'c d.yml'"),
    ],
)
def test_the_follow_up_repeats_the_arguments(line: str, command: str, run: Run) -> None:
    assert f" diegod {command}\n" in run(*shlex.split(line)).err
    assert parser_error(run, command) == ""


def test_the_hint_of_a_rollout_has_the_context_and_the_domain(run: Run) -> None:
    lrp = DesiredLrp(process_guid="web", domain="shop", version=2, rollout={"state": "PAUSED"})
    result = RolloutProgress(lrp, 0, cli="diegod --context prod").verdict(0)
    command = "--context prod lrp rollback web -d shop --to 1"
    assert result is not None
    assert result.message.endswith(f"diegod {command}")
    assert parser_error(run, command) == ""


@pytest.mark.parametrize(
    ("message", "printed"),
    [
        ("See diegod cell ls", "See diegod --context prod cell ls"),
        ("Run diegod doctor, or sudo diegod status, on the server", None),
        ("Run diegod ps --context other", None),
    ],
)
def test_a_command_in_an_error_of_the_cluster_gets_the_context(message, printed, cluster, run):
    def reject(request):
        raise DomainError(Reason.FAILED, message)

    cluster.calls["SecretService/List"] = reject
    assert run("secret", "ls", "--context", "prod").err == f"diegod: {printed or message}\n"
