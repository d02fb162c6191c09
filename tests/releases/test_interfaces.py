"""The commands, flags, Python names and gRPC fields of the previous release still work."""

import gzip
import json

import pytest
import typer
from typer.main import get_command

from tests.releases import interfaces
from tests.releases.interfaces import command_tree, incompatibilities, python_tree
from tests.releases.record import FILE_NAME, RELEASES


@pytest.fixture(scope="module")
def current():
    return interfaces.current()


def test_the_released_interfaces_remain(current):
    [recording] = RELEASES.glob(f"format-*/{FILE_NAME}")
    released = json.loads(gzip.decompress(recording.read_bytes()))
    assert "--env VALUE" in released["diegod task run"]["named"]
    assert "diegod.client.Client.tasks.run" in released
    assert list(incompatibilities(released, current)) == []


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        (lambda a, b=1, d=1, *, c=1: None, []),
        (lambda a, d=1, b=1, *, c=1: None, ["f has changed its positional parameters"]),
        (lambda a, b=1: None, ["f no longer accepts c"]),
        (lambda a, b, *, c=1: None, ["f now requires b"]),
        (property(), ["f cannot be called any more"]),
    ],
)
def test_an_incompatible_signature_is_reported(changed, expected):
    released = dict(python_tree(lambda a, b=1, *, c=1: None, "f"))
    assert list(incompatibilities(released, dict(python_tree(changed, "f")))) == expected


def test_a_removed_command_and_changed_flags_are_reported():
    def before(force: bool = typer.Option(False, "--force"), size: int = 1): ...

    def after(name: str, force: str = "", size: int = typer.Option(1, hidden=True)): ...

    def listed(**commands):
        app = typer.Typer()
        for name, function in commands.items():
            app.command(name)(function)
        return dict(command_tree(typer.Context(get_command(app)), "x"))

    found = incompatibilities(listed(run=before, rm=before), listed(run=after, remove=before))
    assert sorted(found) == [
        "x rm is missing",
        "x run no longer accepts --force",
        "x run now requires argument 1",
    ]
