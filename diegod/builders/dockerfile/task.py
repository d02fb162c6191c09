"""Defines the task that builds a Dockerfile on a builder cell. The task runs `build.sh`."""

import shlex
from collections.abc import Iterable, Iterator, Mapping

from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.dockerfile.secret_ids import secrets_by_id
from diegod.builders.dockerfile.stages import ImageUse
from diegod.builders.shell_scripts import read_script
from diegod.builders.staging import build_task
from diegod.models.definitions.image_reference import full_name, without_digest
from diegod.models.settings.grants import BUILDER_CAPABILITY
from diegod.v1 import definition_pb2 as d
from diegod.v1.app_pb2 import BuildConfig

_BUILDAH_IMAGE = "quay.io/buildah/stable:{version}"
_BUILDAH_VERSION = "v1"
_SCRIPTS = ("dockerfile/build.sh", "dockerfile/secret_patterns.sh", "scripts/mask.sh")


def buildah_rootfs(base_images: Mapping[str, str]) -> str:
    """Return buildah's image. `base_images` is the result of `base_images.configured_images`."""
    name = base_images.get("buildah", _BUILDAH_IMAGE)
    return f"docker://{name.replace('{version}', _BUILDAH_VERSION)}"


def buildah_task(
    recipe: Recipe,
    images: Mapping[ImageUse, str],
    *,
    rootfs: str,
    app: str,
    domain: str,
    source_layer: str,
    build: BuildConfig,
    preferred_cell_id: str = "",
    clear_cache: bool = False,
    commit: str = "",
) -> d.TaskDefinition:
    """Return the definition, without a `task_guid`. Raises BuildError.

    `images` has the rootfs, with its digest, of each image that the Dockerfile uses.
    """
    task = build_task(app, domain, source_layer, build, preferred_cell_id)
    task.rootfs = rootfs
    task.action.run.CopyFrom(
        d.RunAction(path="/bin/bash", args=["/diegod/scripts/build.sh"], dir="/", user="0:0")
    )
    task.container.user_namespace = True
    task.container.add_capabilities.append(BUILDER_CAPABILITY)
    task.container.allow_new_privileges = True  # for `RUN sudo`
    task.output_image.CopyFrom(d.ImageOutput(directory="/diegod/image", oci_layout=True))
    task.volume_mounts.add(path="/diegod/cache", cache=f"dockerfile-{app}")
    # buildah mounts overlays here, which the container's own overlay file system cannot hold.
    task.volume_mounts.add(path="/var/tmp", ephemeral=True)  # noqa: S108
    parameters = {
        "dockerfile": [recipe.path],
        "last_line_number": [str(recipe.text.count("\n") + 1) if recipe.is_cut else ""],
        "suffix": [recipe.suffix(commit)],
        "clear_cache": ["yes" if clear_cache else ""],
        "images": _mount_images(task, images),
        "contexts": sorted(set(_contexts(images))),
        "arguments": _add_arguments(task, build),
        "secrets": _add_secrets(task, build),
    }
    task.volume_mounted_files.extend(_script_files(parameters))
    return task


def _mount_images(task: d.TaskDefinition, images: Mapping[ImageUse, str]) -> list[str]:
    by_name = {_local_name(use): rootfs for use, rootfs in images.items()}
    for number, rootfs in enumerate(by_name.values()):
        task.volume_mounts.add(path=f"/diegod/images/{number}", image=rootfs, read_only=True)
    return list(by_name)


def _local_name(use: ImageUse) -> str:
    """Return an image's local name.

    A digest becomes a tag, because buildah cannot assign a digest to a local image.
    """
    name, digest = full_name(without_digest(use.name)), use.name.partition("@")[2]
    return f"{name.rpartition(':')[0]}:{digest.replace(':', '-')}" if digest else name


def _contexts(uses: Iterable[ImageUse]) -> Iterator[str]:
    """Yield the --build-context options for images that are pinned by digest.

    Depending on the instruction, buildah looks up a name before or after it expands it.
    """
    for use in uses:
        for name in (use.written, use.name) if "@" in use.name else ():
            yield f"--build-context={name}=docker-image://{_local_name(use)}"


def _add_arguments(task: d.TaskDefinition, build: BuildConfig) -> list[str]:
    """Pass the build arguments as variables, and return their names.

    Users with the role `reader` cannot see variables. The prefix prevents an argument such as PATH
    from affecting buildah.
    """
    names = sorted(build.environment_variables)
    for number, name in enumerate(names):
        task.environment_variables[f"BUILD_ARG_{number}"] = build.environment_variables[name]
    return names


def _add_secrets(task: d.TaskDefinition, build: BuildConfig) -> list[str]:
    secrets = secrets_by_id(build)
    for number, secret in enumerate(secrets.values()):
        added = task.secrets.add(name=secret.name, key=secret.key)
        if secret.environment_variable:
            added.environment_variable = f"BUILD_SECRET_{number}"
        else:
            added.path = f"/diegod/secrets/{number}"
    return list(secrets)


def _script_files(parameters: Mapping[str, list[str]]) -> Iterator[d.MountedFile]:
    arrays = "".join(f"{name}=({shlex.join(words)})\n" for name, words in parameters.items())
    yield d.MountedFile(path="/diegod/scripts/parameters.sh", content=arrays)
    for path in _SCRIPTS:
        content = read_script(path)
        yield d.MountedFile(path=f"/diegod/scripts/{path.partition('/')[2]}", content=content)
