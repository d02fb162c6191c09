"""Finds the variables of an app whose secret has changed since its instances have read it."""

from collections.abc import Iterable, Sequence
from math import inf
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import or_none
from diegod.models.timestamps import seconds
from diegod.specs.apps.config import secret_target
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import SecretReference
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp
from diegod.v1.secret_pb2 import Secret

if TYPE_CHECKING:
    from diegod.client import Client

#: An instance reads its secrets when it starts, but its row has only the time when it was ready.
_STARTUP_S = 180.0


def oldest_start(lrps: Iterable[DesiredLrp], instances: Iterable[ActualLrp]) -> float:
    """Return the earliest time at which a running instance may have read its secrets."""
    rollouts = {each.process_guid: seconds(each.rollout.began_at) for each in lrps}
    starts = []
    for each in instances:
        if each.process_guid in rollouts and each.state == each.RUNNING and not each.stopping:
            ready, rollout = seconds(each.since), rollouts[each.process_guid]
            # A rollback of an LRP retains the instances that still run its definition.
            starts.append(ready if rollout > ready else max(rollout, ready - _STARTUP_S))
    return min(starts, default=inf)


async def outdated_variables(
    client: "Client", release: Release, started: float, secrets: Sequence[Secret]
) -> list[str]:
    """Return the variables and paths that need a restart. `secrets` has the latest versions."""
    references = [x for x in release.config.secrets if x.on_change == SecretReference.NOTHING]
    outdated = []
    for secret in secrets:
        own = [each for each in references if each.name == secret.name]
        if own and secret.domain == release.domain and seconds(secret.since) > started:
            versions = await or_none(client.secrets.versions(secret.name, domain=secret.domain))
            keys = changed_keys(versions or [secret], started)
            outdated += [secret_target(each) for each in own if not each.key or each.key in keys]
    return sorted(outdated)


def changed_keys(versions: Sequence[Secret], since: float) -> set[str]:
    """Return the keys that may have changed. `versions` has the retained ones, newest first."""
    if seconds(versions[-1].since) > since:
        return {*versions[0].keys}
    return {key for each in versions if seconds(each.since) > since for key in each.changed_keys}
