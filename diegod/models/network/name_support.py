"""Decides whether a cluster that is being upgraded supports names that are scoped to a domain."""

from collections.abc import Iterable

from diegod.models.definitions import features
from diegod.v1.record_pb2 import Cell

_FIRST_FORMAT = 4


def format_obstacle(cluster_format: int) -> str:
    """Return why the BBS cannot store the fields of `features.SCOPED_NAMES`, or "" if it can."""
    if cluster_format >= _FIRST_FORMAT:
        return ""
    return f"the cluster has format {cluster_format}, not {_FIRST_FORMAT}: upgrade every BBS member"


def cell_obstacle(cells: Iterable[Cell]) -> str:
    """Return an error that names a cell without `features.SCOPED_NAMES`, or "" if all have it.

    Such a cell would resolve names cluster-wide, and would ignore `networks`.
    """
    for cell in cells:
        if features.SCOPED_NAMES not in features.cell_features(cell):
            return (
                f"cell {cell.cell_id} runs a version of diegod without {features.SCOPED_NAMES}: "
                "upgrade or remove it"
            )
    return ""
