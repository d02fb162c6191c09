"""The blobs of a source directory form one tar archive, and an edit changes few of them."""

import json
import os
import random
import subprocess

import pytest

from diegod.client.file_layers import PackingError
from diegod.client.sources import boundaries, pack_source, scan_source
from diegod.models.definitions import file_layers
from tests.unit.client.sources.trees import write_files


@pytest.fixture
def app(tmp_path):
    """About 5 MB: 300 small files, a large text file and a large binary file."""
    source = random.Random(1)

    def text(lines):
        return "".join(f"value = {source.randbytes(12).hex()}\n" for _ in range(lines))

    files = {f"src/{number}.py": text(number) for number in range(300)}
    write_files(tmp_path / "app", {**files, "lock": text(2**16), "é" * 100: "a", "\udcff": "b"})
    (tmp_path / "app/image").write_bytes(source.randbytes(1 << 20))
    (tmp_path / "app/link").symlink_to("lock")
    return tmp_path / "app"


def blobs_of(directory, domain="shop"):
    image = pack_source(scan_source(directory), domain).image
    return [
        b"".join(image.parts[each["digest"]]()) for each in json.loads(image.manifest)["layers"]
    ]


@pytest.mark.parametrize("blobs_max", [8, file_layers.BLOBS_MAX])
def test_tar_extracts_the_same_files(app, tmp_path, monkeypatch, blobs_max):
    monkeypatch.setattr(boundaries, "BLOBS_MAX", blobs_max)
    blobs, copy = blobs_of(app), tmp_path / "copy"
    assert 1 < len(blobs) <= blobs_max
    copy.mkdir()
    archive = b"".join(each.removeprefix(file_layers.header("shop")) for each in blobs)
    subprocess.run(["tar", "-x"], cwd=copy, input=archive, check=True)
    subprocess.run(["diff", "-r", "--no-dereference", app, copy], check=True)


@pytest.mark.parametrize("name", ["src/150.py", "src/new.py", "lock"])
def test_an_inserted_line_changes_little(app, name):
    before = set(blobs_of(app))
    (app / name).touch()
    text = (app / name).read_text()
    (app / name).write_text(f"{text[: len(text) // 2]}new line\n{text[len(text) // 2 :]}")
    changed = set(blobs_of(app)) - before
    assert 1 <= len(changed) <= 3  # the file's header, the line and the file's padding
    assert sum(map(len, changed)) < 256 << 10


@pytest.mark.integration
def test_blobs_depend_on_the_domain_but_not_on_times_or_the_umask(app):
    before = blobs_of(app)
    os.utime(app / "lock", (1, 1))
    (app / "lock").chmod(0o600)
    assert blobs_of(app) == before
    assert set(blobs_of(app, "blog")).isdisjoint(before)
    (app / "lock").chmod(0o700)
    assert blobs_of(app) != before


def test_a_change_during_the_upload_is_reported(tmp_path):
    write_files(tmp_path, {"a": "old"})
    parts = pack_source(scan_source(tmp_path), "shop").image.parts
    write_files(tmp_path, {"a": "new"})
    with pytest.raises(PackingError):
        [list(part()) for part in parts.values()]
