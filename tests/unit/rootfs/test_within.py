"""Path resolution in a container's root follows symbolic links, but never escapes the root."""

import os
from pathlib import Path

import pytest

from diegod.rootfs.within import read_beginning
from tests.unit.process.descriptors import open_files_under


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "secret").write_text("the host's")
    folder = tmp_path / "root"
    (folder / "run/app").mkdir(parents=True)
    (folder / "var").mkdir()
    (folder / "var/run").symlink_to("/run")
    (folder / "run/app/result").write_text("the container's")
    return folder


def found(root: Path, path: str) -> bytes | None:
    content = read_beginning(root, path, 100)
    assert open_files_under(root.parent) == []  # no descriptor is leaked
    return content


@pytest.mark.parametrize(
    "path",
    [
        "/run/app/result",
        "run/app/result",
        "/var/run/app/result",
        "/../run/../../run/./app//result",
        "/var/../var/run/app/result",
    ],
)
def test_a_path_resolves_as_it_does_inside_the_container(root: Path, path: str) -> None:
    assert found(root, path) == b"the container's"


@pytest.mark.parametrize(
    "target",
    ["../secret", "../../../../../secret", "{root}/../secret", "{host}/secret", "/proc/self/cwd"],
)
def test_a_symlink_cannot_escape_the_root(root: Path, target: str) -> None:
    (root / "link").symlink_to(target.format(root=root, host=root.parent))
    (root / "folder").symlink_to(Path(target.format(root=root, host=root.parent)).parent)
    assert found(root, "/link") is None
    assert found(root, "/folder/secret") is None


def test_dot_dot_after_a_symlink_resolves_to_the_parent_of_its_target(root: Path) -> None:
    (root / "deep").symlink_to("run/app")
    (root / "run/beside").write_text("beside")
    assert found(root, "/deep/../beside") == b"beside"


def test_a_path_that_is_not_a_regular_file_reads_as_none(root: Path) -> None:
    os.mkfifo(root / "fifo")
    (root / "loop").symlink_to("loop")
    (root / "dangling").symlink_to("nowhere")
    for path in ("/fifo", "/loop", "/dangling", "/run", "/", "", "/run/app/result/x", "/none"):
        assert found(root, path) is None, path
    assert found(root, "/" + "x" * 300) is None


def test_a_read_returns_at_most_the_requested_bytes(root: Path) -> None:
    assert read_beginning(root, "/run/app/result", 3) == b"the"
