"""Removes the options that a cluster does not support during its upgrade.

For 0.6 only: its members would store them, and place the service on a cell that ignores them.
"""

from diegod.models.definitions.field_formats import DISCARDED_OUTPUT
from diegod.specs.compose.project import ComposeProject


def remove_unsupported_options(project: ComposeProject, cluster_format: int) -> None:
    """Remove and report the options. The services then run as under the earlier release."""
    if cluster_format >= DISCARDED_OUTPUT.cluster_format:
        return
    for service in (each for each in project.services if each.definition.container.discard_output):
        service.definition.container.discard_output = False
        why = "the output is stored, because a BBS member runs an earlier release"
        service.left_out(service.fields.members["logging"], "logging", why, breaking=True)
