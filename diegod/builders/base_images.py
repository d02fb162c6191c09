"""Decides which images a build uses: the official ones, the cluster's, or the app's. Pure."""

from collections.abc import Iterable, Mapping

from diegod.contracts.builder import BaseImage, BuildError, BuildPlan
from diegod.models.definitions.image_reference import registry_image
from diegod.models.settings.keys import BASE_IMAGE
from diegod.v1.record_pb2 import Setting


def configured_images(settings: Iterable[Setting]) -> dict[str, str]:
    """Return the cluster's replacement for each official image, by the official name."""
    return {
        row.key.removeprefix(BASE_IMAGE): row.values[0]
        for row in settings
        if row.key.startswith(BASE_IMAGE) and row.values
    }


def plan_images(plan: BuildPlan, configured: Mapping[str, str], own: str = "") -> tuple[str, str]:
    """Return the rootfs of the build and that of the app. Raises BuildError.

    `own` is the app's base image. If the plan has two images, it replaces the one that the app
    runs on, unless it is named like the build image.
    """
    build, run = plan.build_image, plan.run_image or plan.build_image
    names = dict(configured)
    if own:
        is_for_build = base_rootfs(build, own).rpartition("/")[2].partition(":")[0] == build.name
        names[build.name if is_for_build else run.name] = own
    return base_rootfs(build, names.get(build.name)), base_rootfs(run, names.get(run.name))


def tool_images(plan: BuildPlan, configured: Mapping[str, str]) -> dict[str, str]:
    """Return the rootfs of each tool image, by its name. Raises BuildError."""
    return {
        tool.name: base_rootfs(
            BaseImage(tool.name, tool.version),
            configured.get(tool.name, f"{tool.name}:{{version}}{tool.variant}"),
        )
        for tool in plan.tool_images
    }


def base_rootfs(image: BaseImage, replacement: str | None) -> str:
    name = (replacement or f"{image.name}:{{version}}").replace("{version}", image.version)
    rootfs = f"docker://{name.removeprefix('docker://')}"
    if registry_image(rootfs) is None:
        raise BuildError(f"the base image {name!r} is not an image name: use [HOST/]NAME[:TAG]")
    return rootfs
