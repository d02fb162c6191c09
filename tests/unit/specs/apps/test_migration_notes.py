"""A rollback names the release commands of an app that has no database in the cluster."""

from diegod.specs.apps.rollback import migration_notes
from diegod.v1.app_pb2 import AppConfig, Release


def release(number, command, *, has_run=True):
    config, at = AppConfig(release_command=command), {"seconds": number * 60}
    return Release(number=number, config=config, created_at=at, runs_release_command=has_run)


def test_each_command_is_named_with_the_time_before_the_first():
    undone = [release(4, "./seed"), release(3, "./migrate"), release(2, "./no", has_run=False)]
    config = AppConfig(volumes=[{"volume": "data"}, {"volume": "fonts", "read_only": True}])

    migrate, seed, backup, volume = migration_notes(undone, config)

    assert "`./migrate` has run in release 3" in migrate
    assert "`./seed` has run in release 4" in seed
    assert backup.endswith("1970-01-01T00:03:00Z")
    assert volume.endswith("diegod volume restore data --to 1970-01-01T00:03:00Z")
