"""Local builds choose the cells' architecture, and recognize Docker on Windows."""

import platform

import pytest

from diegod.deploy.images.builders import BuildExtras, BuiltImage, build_command, platform_flags
from diegod.v1.record_pb2 import Cell


@pytest.mark.parametrize(
    ("laptop", "cells", "wanted"),
    [
        ("arm64", ["amd64"], "linux/amd64"),
        ("AMD64", ["arm64", "arm64", "amd64"], "linux/arm64"),
        ("aarch64", ["amd64", "arm64"], ""),
        ("x86_64", ["amd64"], ""),
        ("x86_64", [], ""),
    ],
)
def test_the_image_is_for_most_cells(monkeypatch, laptop, cells, wanted):
    monkeypatch.setattr(platform, "machine", lambda: laptop)
    flags = platform_flags(Cell(arch=each, os="linux") for each in cells)
    assert dict(flags).get("platform", "") == wanted


@pytest.mark.parametrize("name", ["docker", "docker.exe", "docker.EXE"])
def test_docker_is_recognized_by_any_of_its_file_names(tmp_path, name):
    program = tmp_path / name
    program.write_text("""#!/bin/sh\necho '[{"Config": {"Volumes": {"/data": {}}}}]'\n""")
    program.chmod(0o755)
    assert BuiltImage(str(program), "sha256:1").volumes() == ["/data"]
    extras = BuildExtras(pulls=True)
    assert "--pull" in build_command(str(program), tmp_path / "id", ".", None, (), extras=extras)
