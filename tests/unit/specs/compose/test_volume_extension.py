"""`x-diegod` on a top-level volume."""

from pathlib import Path

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from tests.unit.replicated_volumes import replicated
from tests.unit.specs.compose.projects import lrp, project, told


def compose(settings: str) -> str:
    services = "services:\n  web: {image: app, volumes: ['data:/d']}"
    return f"{services}\nvolumes:\n  data: {{{settings}}}\n"


@pytest.mark.parametrize("size", ["2048", "2g"])
def test_the_options_are_read(tmp_path: Path, size: str) -> None:
    found = project(tmp_path, compose(f"x-diegod: {{replicas: 3, max_loss: 1m, size_mb: {size}}}"))
    options = found.volume_options["shop_data"]
    assert (options.replicas, options.max_loss_ms, options.size_mb) == (3, 60_000, 2048)
    assert told(found, Conversion.LEFT_OUT) == []


@pytest.mark.parametrize(
    "settings",
    [
        "x-diegod: 2",
        "x-diegod: {replica: 2}",
        "x-diegod: {replicas: 0}",
        "x-diegod: {replicas: }",
        "x-diegod: {size_mb: 99999999999}",
        "x-diegod: {max_loss: 1m}",
        "x-diegod: {replicas: 2, max_loss: 5s}",
        "x-diegod: {replicas: 2}, external: true",
        "x-diegod: {replicas: 2}, driver: nfs",
        "x-diegod: {replicas: 2}, driver_opts: {type: tmpfs}",
    ],
)
def test_invalid_options_are_rejected_at_their_line(tmp_path: Path, settings: str) -> None:
    [line] = told(project(tmp_path, compose(settings)), Conversion.REFUSED)
    assert line.startswith("4 volumes.data.x-diegod:")


def test_the_options_survive_an_export(tmp_path: Path) -> None:
    text, _ = exported([lrp(project(tmp_path, compose("name: data")))], [replicated()])
    options = project(tmp_path, text).volume_options["data"]
    assert (options.replicas, options.max_loss_ms, options.size_mb) == (2, 30_000, 64)
