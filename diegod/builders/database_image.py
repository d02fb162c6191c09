"""The task that builds the image of a database engine. Pure."""

from collections.abc import Mapping

from diegod.builders.base_images import base_rootfs
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.builders.staging import build_task
from diegod.contracts.builder import BaseImage
from diegod.database_tools import layout
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1 import definition_pb2 as d
from diegod.v1.app_pb2 import BuildConfig

_UID = 5432


def image_task(
    domain: str, engine: ManagedEngine, base_images: Mapping[str, str]
) -> d.TaskDefinition:
    """Its result is the server's version and a digest of all versions. Raises BuildError."""
    task = build_task("", domain, "", BuildConfig(memory_mb=384), "")
    del task.volume_mounts[:]
    task.annotation, task.result_file = "", "/diegod/result"
    # The build has three copies of the image's files, and PostGIS adds 230 MB to them.
    is_large = any(package in engine.packages for _, package in engine.extension_packages)
    task.disk_mb = 2560 if is_large else 1536
    base = BaseImage("debian", f"{engine.debian}-slim")
    task.rootfs = base_rootfs(base, base_images.get(base.name))
    task.action.run.CopyFrom(
        d.RunAction(path="/bin/sh", args=["/diegod/scripts/database.sh"], dir="/", user="0:0")
    )
    parameters = {
        "build_image": task.rootfs.removeprefix("docker://"),
        "runs_on_build_image": "yes",
        "upgrades_base": "yes",
        "packages": " ".join(engine.packages),
        "apt_hint": "Check the package mirror, and the cell's free disk space",
        "engine": engine.name,
        "major": engine.major,
        "debian": engine.debian,
        "data_format": engine.data_format,
        "uid": str(_UID),
        "format_file": layout.IMAGE_FORMAT_FILE,
        "volume": layout.VOLUME,
        "runtime": layout.RUNTIME,
        "result_file": task.result_file,
    }
    scripts = {x: read_script(f"scripts/{x}") for x in ("database.sh", "apt.sh", "common.sh")}
    scripts |= {
        "parameters.sh": shell_assignments(parameters),
        "before_packages.sh": engine.script_before_packages,
        "after_packages.sh": engine.script_after_packages,
    }
    for name, text in scripts.items():
        task.volume_mounted_files.add(path=f"/diegod/scripts/{name}", content=text)
    variables = {**dict(engine.image_variables), "PYTHONPATH": layout.TOOLS, "LANG": "C.UTF-8"}
    task.output_image.CopyFrom(
        d.ImageOutput(
            directory="/diegod/image", environment_variables=variables, user=f"{_UID}:{_UID}"
        )
    )
    return task
