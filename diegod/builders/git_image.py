"""The task that builds the image with Git and diegod's client. Pure."""

from collections.abc import Mapping

from diegod.builders.base_images import base_rootfs
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.builders.staging import build_task
from diegod.contracts.builder import BaseImage
from diegod.v1 import definition_pb2 as d
from diegod.v1.app_pb2 import BuildConfig

RUNNER_PACKAGES = ("ca-certificates", "git", "git-lfs", "openssh-client", "python3", "python3-pip")
_LIBRARY = "/opt/diegod"


def runner_image_task(
    domain: str, source_layer: str, library_files: Mapping[str, str], base_images: Mapping[str, str]
) -> d.TaskDefinition:
    """Return the task that builds the image. Raises BuildError.

    `source_layer` has the Python packages that no index provides. `library_files` are stored next
    to them, and include requirements.txt.
    """
    task = build_task("", domain, source_layer, BuildConfig(memory_mb=384), "")
    task.annotation, task.disk_mb = "", 1536
    task.rootfs = base_rootfs(BaseImage("debian", "13-slim"), base_images.get("debian"))
    task.action.run.CopyFrom(
        d.RunAction(path="/bin/sh", args=["/diegod/scripts/git.sh"], dir="/", user="0:0")
    )
    parameters = {
        "build_image": task.rootfs.removeprefix("docker://"),
        "runs_on_build_image": "yes",
        "upgrades_base": "yes",
        "packages": " ".join(RUNNER_PACKAGES),
        "apt_hint": "Check the package mirror, and the cell's free disk space",
        "library": _LIBRARY,
    }
    files = {each: read_script(f"scripts/{each}") for each in ("git.sh", "apt.sh", "common.sh")}
    files["parameters.sh"] = shell_assignments(parameters)
    files.update({f"library/{name}": text for name, text in library_files.items()})
    for name, text in files.items():
        task.volume_mounted_files.add(path=f"/diegod/scripts/{name}", content=text)
    variables = {"PYTHONPATH": _LIBRARY, "LANG": "C.UTF-8", "GRPC_VERBOSITY": "NONE"}
    task.output_image.CopyFrom(
        d.ImageOutput(directory="/diegod/image", environment_variables=variables, user="nobody")
    )
    return task
