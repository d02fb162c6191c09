"""Gives the data of a new app a volume, or stops its first push. It does not use the cluster."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from diegod.builders.storage_advice import BIND_ADVICE, holds_code
from diegod.deploy.apps.preparation import PreparedPush
from diegod.models.definitions.container_data import (
    DISCARD_FLAG,
    automatic_name,
    discards_data,
    is_automatic_name,
    unmounted_data,
)
from diegod.models.definitions.image_volumes import normal_path
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.apps.declared_settings import all_mounts
from diegod.v1.app_pb2 import AppConfig


def with_data_volumes(
    prepared: PreparedPush,
    name: str,
    domain: str,
    *,
    is_preview: bool = False,
    expires: bool = False,
) -> PreparedPush:
    """Mount a volume for the data that the builders have found in a new app. Raises DeployError.

    An app that expires gets none, because they would outlive it. Git removes those of its previews.
    """
    if expires:
        return prepared
    found = prepared.app.found_data if prepared.app else []
    if (unmoved := [each for each in found if each.needs_change]) and not is_preview:
        details = [one_line(each.note) for each in unmoved]
        details.append(f"A database server can replace SQLite. {BIND_ADVICE}")
        why = "nothing was deployed, because the app would lose its data at each restart"
        fix = f"Apply the fix above, or accept the loss with {DISCARD_FLAG}"
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. {fix}", details)
    stored = [each for each in found if not each.needs_change]
    solved = {each.note for each in stored}
    notes = [each for each in prepared.notes if each not in solved]
    notes += _mount(prepared.config, name, domain, (each.directory for each in stored))
    return replace(prepared, notes=notes, gets_volumes=True)


def mount_image_volumes(
    prepared: PreparedPush, config: AppConfig, name: str, domain: str, paths: Iterable[str]
) -> Iterator[str]:
    """Add a volume to `config` for each VOLUME of a new app's image, and yield notes."""
    if discards_data(prepared.app.variables if prepared.app else config.environment_variables):
        return
    for path in sorted({*map(normal_path, paths)}):
        if not unmounted_data([path], all_mounts(config)):
            continue
        if prepared.app and holds_code(prepared.app, path):
            yield (
                f"The image's VOLUME {path} gets no volume, because it can hold the pushed code. "
                "Files that the app writes there are lost when an instance is replaced."
            )
        else:
            yield from _mount(config, name, domain, [path])


def remove_automatic_volumes(config: AppConfig, name: str, domain: str) -> None:
    """Remove the automatic volumes of a failed first push. Each attempt derives its own."""
    remove_where(config.volumes, lambda each: is_automatic_name(domain, name, each.volume))


def _mount(config: AppConfig, name: str, domain: str, paths: Iterable[str]) -> Iterator[str]:
    for path in unmounted_data(paths, all_mounts(config)):
        config.volumes.add(volume=automatic_name(domain, name, path), path=path)
        yield (
            f"{path} gets a volume, because the app stores data there. So the app stays on one "
            "cell, and requests pause at each release. To discard that data instead, push "
            f"with --unset {path} {DISCARD_FLAG}"
        )
