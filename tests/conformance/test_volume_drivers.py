"""Runs the volume driver suite on the built-in drivers."""

from pathlib import Path
from types import MappingProxyType

import pytest

from diegod.cellruntime.volumes.local import LocalDriver
from diegod.cellruntime.volumes.shared_folder import SharedFolderDriver
from diegod.testing.suite_volume_driver import DriverFactory, VolumeDriverSuite


class TestLocal(VolumeDriverSuite):
    @pytest.fixture
    def driver_factory(self, tmp_path: Path) -> DriverFactory:
        return lambda cell: LocalDriver(tmp_path / cell)


class TestSharedFolder(VolumeDriverSuite):
    @pytest.fixture
    def driver_factory(self, tmp_path: Path) -> DriverFactory:
        (tmp_path / "share").mkdir()
        return lambda cell: SharedFolderDriver(tmp_path / cell, {"path": str(tmp_path / "share")})


class TestSharedFolderBelow(VolumeDriverSuite):
    options = MappingProxyType({"subfolder": "teams/a"})

    @pytest.fixture
    def driver_factory(self, tmp_path: Path) -> DriverFactory:
        (tmp_path / "share/teams/a").mkdir(parents=True)
        return lambda cell: SharedFolderDriver(tmp_path / cell, {"path": str(tmp_path / "share")})
