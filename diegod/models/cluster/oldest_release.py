"""The oldest release that can run next to this one, and how to recognize the nodes of older ones.

`diegod upgrade check` and the BBS both apply this rule, so no other code needs to handle such
nodes. Each release raises these values to those of its predecessor.
"""

import re
from collections.abc import Collection

from diegod.models.definitions import features
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import BrainSettings, Cell

OLDEST_RELEASE = "0.6"
OLDEST_FORMAT = 7

TOO_OLD = f"is older than release {OLDEST_RELEASE}"
INSTALL_FIRST = f"install diegod {OLDEST_RELEASE} on it first"


def is_old_version(version: str) -> bool:
    """For members and routers, which report their version. An unknown version is not old."""
    return bool(_release(version)) and _release(version) < _release(OLDEST_RELEASE)


def is_old_cell(cell: Cell) -> bool:
    """A cell reports no version. This feature depends on neither its backends nor its host."""
    return features.BACKEND_CHOICE not in cell.features


def is_old_brain(brain: BrainSettings) -> bool:
    return features.PLACEMENT_PARAMETERS not in brain.features


def is_old_feed_reader(reported: Collection[str]) -> bool:
    """For a request for the service feed. That of release 0.4 or 0.5 is the same as today's."""
    return features.DASHBOARD_ROUTE not in reported


def is_old_git_runner(poller: LrpDefinition) -> bool:
    return is_old_version(poller.metric_tags.get(features.GIT_VERSION_TAG, ""))


def git_runner_fix(app: str, domain: str) -> str:
    return (
        f"rebuild it with a client of {OLDEST_RELEASE} first: diegod app connect {app} -d {domain}"
    )


def _release(version: str) -> list[int]:
    return [int(each) for each in re.findall(r"\d{1,9}", version)[:2]]
