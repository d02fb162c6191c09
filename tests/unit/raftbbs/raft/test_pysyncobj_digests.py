"""The check that the installed PySyncObj is the tested version."""

import shutil
import sys
from collections.abc import Iterator
from importlib.machinery import ModuleSpec
from pathlib import Path

import pysyncobj
import pytest

from diegod.raftbbs.raft import pysyncobj_adapter, pysyncobj_digests
from diegod.raftbbs.raft.api import Fatal

INSTALLED = Path(pysyncobj.__file__).parent


@pytest.fixture(autouse=True)
def uncached_check() -> Iterator[None]:
    """Clear the cache around each test, because the check runs only once per process."""
    pysyncobj_digests.require_tested_version.cache_clear()
    yield
    pysyncobj_digests.require_tested_version.cache_clear()


def test_installed_library_is_the_tested_version() -> None:
    pysyncobj_digests.require_tested_version()
    assert pysyncobj_digests.differences(INSTALLED) == []


def test_every_imported_library_module_has_a_digest() -> None:
    assert pysyncobj_adapter.__name__ in sys.modules
    imported = {
        Path(module.__file__ or "").name
        for name, module in sys.modules.items()
        if name.partition(".")[0] == "pysyncobj"
    }
    assert imported <= set(pysyncobj_digests.TESTED_FILES)


def test_error_names_changed_and_missing_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = tmp_path / "pysyncobj"
    shutil.copytree(INSTALLED, directory)
    (directory / "journal.py").write_text("# better\n")
    (directory / "node.py").unlink()
    assert pysyncobj_digests.differences(directory) == ["journal.py", "node.py"]
    spec = ModuleSpec("pysyncobj", None, is_package=True)
    spec.submodule_search_locations = [str(directory)]
    monkeypatch.setattr(pysyncobj_digests, "find_spec", lambda name: spec)
    with pytest.raises(Fatal, match=r"tested version 0\.3\.17 \(.* journal\.py, node\.py\)"):
        pysyncobj_digests.require_tested_version()


def test_missing_library_error_names_the_version_to_install(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(pysyncobj_digests, "find_spec", lambda name: None)
    with pytest.raises(Fatal, match=r"install pysyncobj==0\.3\.17"):
        pysyncobj_digests.require_tested_version()
