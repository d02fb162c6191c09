"""Container paths, image layers, records, and reading a container's files from the host."""

import json
from pathlib import Path

import pytest
from diegod_windows_hcs import files, layers, mounts
from diegod_windows_hcs.index import Index, remove
from diegod_windows_hcs.paths import below_root, in_container
from diegod_windows_hcs.records import HcsFiles, HcsRecord, ProgramCall

from diegod.contracts.backend import BackendError, Mount, Owner, RootfsNotFound

RECORD = HcsRecord("t-a-1", "boot", "C:\\v\\", [["id", "C:\\l"]], "172.20.0.2")


@pytest.mark.parametrize(
    ("path", "windows"),
    [
        ("", "C:\\"),
        ("/", "C:\\"),
        ("/tmp/x", "C:\\tmp\\x"),
        ("D:\\data", "D:\\data"),
        ("C:/data", "C:\\data"),
        ("app", "C:\\app"),
    ],
)
def test_linux_path_maps_to_drive_c(path: str, windows: str) -> None:
    assert in_container(path) == windows


@pytest.mark.parametrize(
    ("path", "steps"),
    [
        ("/a/b", ("a", "b")),
        ("C:\\a\\..\\b", ("b",)),
        ("/../../a", ("a",)),
        ("/", None),
        ("D:\\a", None),
        ("\\\\host\\share\\a", None),
        ("/a:stream", None),
    ],
)
def test_only_paths_below_drive_c_are_accepted(path: str, steps: object) -> None:
    assert below_root(path) == steps


def test_only_regular_files_are_read(tmp_path: Path) -> None:
    (tmp_path / "drive" / "out").mkdir(parents=True)
    (tmp_path / "drive" / "out" / "result").write_bytes(b"abcdef")
    drive = str(tmp_path / "drive")
    assert files.read_beginning(drive, "/out/result", 4) == b"abcd"
    for path in ("/out", "/out/none", "/out/result/x", "/"):
        assert files.read_beginning(drive, path, 4) is None, path


def test_symbolic_links_are_not_followed(tmp_path: Path) -> None:
    """A link that a container created would resolve differently on the host."""
    drive = tmp_path / "drive"
    drive.mkdir()
    (tmp_path / "secret").write_bytes(b"of the host")
    (drive / "file").symlink_to(tmp_path / "secret")
    (drive / "folder").symlink_to(tmp_path)
    for path in ("/file", "/folder/secret"):
        assert files.read_beginning(str(drive), path, 100) is None


def test_layer_chain_is_resolved_topmost_first(tmp_path: Path) -> None:
    for name in ("top", "middle", "base"):
        (tmp_path / name).mkdir()
    below = [str(tmp_path / "middle"), str(tmp_path / "base")]
    (tmp_path / "top" / "layerchain.json").write_text(json.dumps(below))
    (tmp_path / "base" / "layerchain.json").write_text("null")
    preloaded = {name: str(tmp_path / name) for name in ("top", "base", "gone")}
    found = layers.chain("preloaded:top", preloaded)
    assert [path.name for path in found] == ["top", "middle", "base"]
    assert layers.chain("preloaded:base", preloaded) == [tmp_path / "base"]
    with pytest.raises(RootfsNotFound, match=r"directory .*gone does not exist"):
        layers.chain("preloaded:gone", preloaded)
    for unknown in ("preloaded:nano", "dir:/x", "docker:///nano"):
        with pytest.raises(RootfsNotFound, match="available: preloaded:base, preloaded:gone"):
            layers.chain(unknown, preloaded)
    (tmp_path / "middle").rmdir()
    with pytest.raises(RootfsNotFound, match=r"its layer .*middle is missing"):
        layers.chain("preloaded:top", preloaded)


@pytest.mark.parametrize("damage", ["{", '{"a": 1}', "[1]"])
def test_corrupt_layer_chain_error_names_the_file(tmp_path: Path, damage: str) -> None:
    (tmp_path / "layerchain.json").write_text(damage)
    with pytest.raises(BackendError, match=r"layerchain\.json"):
        layers.chain("preloaded:x", {"x": str(tmp_path)})


def test_tmpfs_and_other_drives_are_rejected_as_mounts() -> None:
    mounts.check([Mount("/data", Path("/x"))])
    with pytest.raises(BackendError, match="do not support tmpfs"):
        mounts.check([Mount("/data")])
    with pytest.raises(BackendError, match="not a directory below C:"):
        mounts.check([Mount("D:\\data", Path("/x"))])


def test_new_volume_is_filled_from_the_image_once(tmp_path: Path) -> None:
    drive, volumes = tmp_path / "drive", tmp_path / "volumes"
    (drive / "data").mkdir(parents=True)
    (drive / "data" / "seed").write_text("1")
    volumes.mkdir()
    new = [
        Mount("/data", volumes / "a", is_new=True),
        Mount("/none", volumes / "b", is_new=True),
    ]
    mounts.create_volumes(str(drive), new)
    (volumes / "a" / "seed").write_text("2")
    mounts.create_volumes(str(drive), new)
    assert (volumes / "a" / "seed").read_text() == "2"
    assert list((volumes / "b").iterdir()) == []


def test_records_round_trip_and_can_be_removed(tmp_path: Path) -> None:
    hcs_files = HcsFiles(tmp_path)
    assert (hcs_files.record, hcs_files.exit, hcs_files.pid, hcs_files.starter) == (
        None,
        None,
        0,
        "",
    )
    hcs_files.save(RECORD)
    assert hcs_files.record == RECORD
    created = HcsRecord(**{**vars(RECORD), "program": ProgramCall(["x"], {"A": "b"}, "", "")})
    hcs_files.save(created)
    assert hcs_files.record == created
    hcs_files.write_exit(3)
    assert hcs_files.exit == {"status": 3}
    remove(hcs_files)
    remove(hcs_files)
    assert list(tmp_path.iterdir()) == []


def test_index_distinguishes_cells_and_handles_that_differ_only_in_case(tmp_path: Path) -> None:
    """Windows treats t-a-1 and t-A-1 as the same file name."""
    index = Index(tmp_path, Owner("cluster", "cell"))
    other = Index(tmp_path, Owner("cluster", "other"))
    names = {each.system_id(handle) for each in (index, other) for handle in ("t-a-1", "t-A-1")}
    assert len({name.lower() for name in names}) == 4
    assert index.owner != other.owner
    assert index.handle(index.system_id("t-a.b-1")) == "t-a.b-1"
    index.add("t-a-1", tmp_path / "x")
    index.add("t-A-1", tmp_path / "y")
    assert index.handles() == ["t-A-1", "t-a-1"]
    assert other.files("t-a-1") is None
    index.remove("t-a-1")
    index.remove("t-a-1")
    assert index.handles() == ["t-A-1"]
