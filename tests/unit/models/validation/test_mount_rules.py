"""Validation of `volume_mounts`, and the host directories that a cell offers."""

import pytest

from diegod.models.definitions import host_folders
from diegod.models.definitions.rows import task_row
from diegod.models.definitions.volume_locations import VolumeNeed
from diegod.models.validation import admission
from diegod.scheduler.core.auction.pending_work import pending_task
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.v1.record_pb2 import HostFolder, HostFolderUse
from tests.unit.models.samples import a_task, an_lrp

TMPFS = {"size_mb": 1}
FAULTS = [
    ({"tmpfs": TMPFS}, "path", "is required"),
    ({"path": "data", "tmpfs": TMPFS}, "path", "not an absolute path"),
    ({"path": "//", "tmpfs": TMPFS}, "path", "cannot mount over the root"),
    ({"path": "/proc/x", "tmpfs": TMPFS}, "path", "/proc is reserved for the kernel"),
    ({"path": "/dev/shm/", "tmpfs": TMPFS}, "path", "container.shm_mb"),
    ({"path": "/x"}, "", "tmpfs, host_folder or volume"),
    ({"path": "/x", "tmpfs": {"mode": "rwx"}}, "tmpfs.mode", '"rwx" is not an octal mode'),
    ({"path": "/x", "tmpfs": TMPFS, "subpath": "a"}, "subpath", "cannot be used with a tmpfs"),
    ({"path": "/x", "tmpfs": TMPFS, "no_copy": True}, "no_copy", "only be used with a volume"),
    ({"path": "/x", "volume": "v", "subpath": "a/../.."}, "subpath", "relative path"),
    ({"path": "/x", "volume": "v", "subpath": "/a"}, "subpath", "relative path"),
    ({"path": "/x", "volume": "v", "create_subpath": True}, "create_subpath", "requires subpath"),
    ({"path": "/x", "ephemeral": False}, "ephemeral", "must be true"),
    ({"path": "/x", "volume": "v", "index": 1}, "index", "requires per_instance"),
    ({"path": "/x", "host_folder": "a b"}, "host_folder", "an absolute path, or a name"),
    ({"path": "/x", "host_folder": "/a/../b"}, "host_folder", 'must not contain ".."'),
]


@pytest.mark.parametrize(("given", "place", "message"), FAULTS)
def test_each_fault_gives_one_problem_at_its_field_path(given, place, message):
    found = admission.problems(an_lrp(volume_mounts=[given]))
    assert [each.path for each in found] == [f"volume_mounts[0].{place}".removesuffix(".")]
    assert message in found[0].message


def test_two_spellings_of_one_mount_path_are_rejected():
    mounts = [{"path": "/x/y", "tmpfs": TMPFS}, {"path": "//x//y/", "tmpfs": TMPFS}]
    found = admission.problems(a_task(volume_mounts=mounts))
    assert [each.path for each in found] == ["volume_mounts[1].path"]


def test_mount_index_is_allowed_for_tasks_but_not_for_lrps():
    mounts = [{"path": "/x", "volume": "v", "per_instance": True, "index": 2}]
    assert not admission.problems(a_task(volume_mounts=mounts))
    found = admission.problems(an_lrp(volume_mounts=mounts))
    assert [each.path for each in found] == ["volume_mounts[0].index"]
    [pending] = [pending_task(ClusterSnapshot(), task_row(a_task(volume_mounts=mounts)))]
    assert pending.work.volumes == {VolumeNeed("v", 2, "")}


def test_placement_requirements_include_the_mounted_host_directories():
    mounts = [
        {"path": "/x", "tmpfs": TMPFS},
        {"path": "/y", "host_folder": "uploads"},
        {"path": "/z", "host_folder": "/srv/z", "read_only": True},
    ]
    assert list(task_row(a_task(domain="shop", volume_mounts=mounts)).needs.host_folders) == [
        HostFolderUse(folder="uploads", written=True, domain="shop"),
        HostFolderUse(folder="/srv/z", written=False, domain="shop"),
    ]


@pytest.mark.parametrize(
    ("use", "why"),
    [
        (HostFolderUse(folder="uploads", written=True), ""),
        (HostFolderUse(folder="/srv/uploads/"), ""),
        (HostFolderUse(folder="/srv"), "does not offer host directory /srv"),
        (HostFolderUse(folder="/srv/uploads/deeper"), "does not offer host directory"),
        (HostFolderUse(folder="certs", domain="shop"), ""),
        (
            HostFolderUse(folder="certs", domain="other"),
            "domain other to use host directory certs",
        ),
        (HostFolderUse(folder="certs", domain="shop", written=True), "only as read-only"),
    ],
)
def test_cell_allows_only_the_host_directories_in_its_settings(use, why):
    offered = [
        HostFolder(name="uploads", path="/srv/uploads"),
        HostFolder(name="certs", path="/etc/certs", read_only=True, domains=["shop"]),
    ]
    found = host_folders.denial_reason(offered, use)
    assert why in found
    assert bool(why) == bool(found)
