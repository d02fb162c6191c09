"""Validation of `volume_mounted_files`, whose content is part of the definition."""

import pytest

from diegod.models.validation import admission
from tests.unit.models.samples import a_task

SECRET = {"name": "db", "key": "password", "path": "/run//password"}


@pytest.mark.parametrize(
    ("given", "place", "why"),
    [
        ({"content": "a"}, "path", "is required"),
        ({"path": "etc/app.conf"}, "path", "not an absolute path"),
        ({"path": "/"}, "path", "cannot be the root directory"),
        ({"path": "/proc/x"}, "path", "is reserved for the kernel"),
        ({"path": "/run/password"}, "path", "is already used by secrets[0]"),
        ({"path": "/a", "mode": "rw"}, "mode", "is not an octal mode"),
        ({"path": "/a", "owner": "a b"}, "owner", "a b"),
    ],
)
def test_each_fault_gives_one_problem_at_its_field_path(given, place, why) -> None:
    [found] = admission.problems(a_task(volume_mounted_files=[given], secrets=[SECRET]))
    assert found.path == f"volume_mounted_files[0].{place}"
    assert why in found.message


def test_two_files_at_the_same_path_are_rejected() -> None:
    files = [{"path": "/etc/app.conf"}, {"path": "/etc//app.conf"}]
    [found] = admission.problems(a_task(volume_mounted_files=files))
    assert str(found) == "volume_mounted_files[1].path: is already used by volume_mounted_files[0]"
