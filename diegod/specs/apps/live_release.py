"""Finds the release that an LRP of an app runs. Pure."""

from collections.abc import Iterable

from diegod.specs.apps.config import changed_variables
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition


def runs_release(definition: LrpDefinition, release: Release) -> bool:
    """Whether an LRP has the release's image, variables and secrets."""
    differences = changed_variables(
        AppConfig(
            environment_variables=definition.environment_variables, secrets=definition.secrets
        ),
        AppConfig(
            environment_variables=release.config.environment_variables,
            secrets=release.config.secrets,
        ),
    )
    return definition.rootfs == release.image and set(differences) <= {"PORT"}


def release_number(definition: LrpDefinition, current: Release, others: Iterable[Release]) -> int:
    """Return the number of the release that an LRP runs, or 0 if no release has its image.

    `others` is sorted newest first. A variable that `lrp update` has set makes no other release.
    """
    same = (each.number for each in others if runs_release(definition, each))
    return next(same, current.number if definition.rootfs == current.image else 0)
