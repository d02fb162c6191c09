"""Validation and placement of `output_image`, `cache` mounts and built images."""

import pytest

from diegod.models.definitions.built_images import built_reference, built_rootfs
from diegod.models.validation.admission import lrp_row, problems, task_row
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition

DIGEST = f"sha256:{'a' * 64}"
CACHE = {"path": "/cache", "cache": "build-web"}


def task(output=(), **fields) -> TaskDefinition:
    defaults = {"task_guid": "t", "rootfs": "docker://python", "action": {"run": {"path": "true"}}}
    return TaskDefinition(output_image={"directory": "/out", **dict(output)}, **defaults | fields)


@pytest.mark.parametrize(
    ("definition", "path"),
    [
        *(
            (task({"directory": each}), "output_image.directory")
            for each in ("", "a", "/", "/proc")
        ),
        (task({"base": "oci:/images"}), "output_image.base"),
        (task(rootfs="preloaded:busybox"), "output_image.base"),
        (task({"working_dir": "app"}), "output_image.working_dir"),
        (task({"command": ["\0"]}), "output_image.command[0]"),
        (task({"oci_layout": True, "user": "1"}), "output_image.user"),
        (task(volume_mounts=[CACHE | {"path": "/out/a"}]), "volume_mounts[0].path"),
        (task(secrets=[{"name": "key", "path": "/out/key"}]), "secrets[0].path"),
        (task(volume_mounts=[CACHE | {"cache": "../a"}]), "volume_mounts[0].cache"),
        (task(volume_mounts=[CACHE | {"cache": ""}]), "volume_mounts[0].cache"),
        (task(volume_mounts=[CACHE | {"read_only": True}]), "volume_mounts[0].cache"),
        (
            LrpDefinition(process_guid="a", rootfs="docker://a", volume_mounts=[CACHE]),
            "volume_mounts[0].cache",
        ),
        (
            TaskScheduleDefinition(name="a", cron="* * * * *", task=task(task_guid="")),
            "task.output_image",
        ),
    ],
)
def test_invalid_field_is_reported_at_its_path(definition, path):
    assert [each.path for each in problems(definition)] == [path]


def test_build_task_needs_cell_features():
    definition = task(volume_mounts=[CACHE])
    assert problems(definition) == []
    assert task_row(definition).needs.features == ["cache-mounts", "mounts", "output-images"]


@pytest.mark.parametrize("name", ["shop", "", "My_.App-", "x" * 300])
def test_built_image_adds_placement_constraints_for_its_os_and_architecture(name):
    rootfs = built_rootfs(name, name, "arm64", DIGEST)
    assert built_reference(rootfs).digest == DIGEST
    assert lrp_row(LrpDefinition(rootfs=rootfs)).needs.constraints == [
        "os = linux",
        "arch in arm64",
    ]
