"""Reports that a restart deletes a service's files outside its volumes, which Docker retains."""

from collections.abc import Iterable, Iterator

from diegod.specs.apply_order import Document
from diegod.specs.plan import Action, Plan
from diegod.v1.definition_pb2 import LrpDefinition


def restart_notes(documents: Iterable[Document], plans: Iterable[Plan]) -> Iterator[str]:
    """Yield one note for the new and the changed services that restart after a crash."""
    changed = {each.name for each in plans if each.action in (Action.CREATE, Action.UPDATE)}
    names = [
        each.process_guid
        for each in documents
        if isinstance(each, LrpDefinition) and each.process_guid in changed
        if each.crash_policy.max_restarts != 1 and not each.container.read_only_root
    ]
    if names:
        yield (
            f"note: unlike in Docker, a restart or a crash of {', '.join(names)} starts a new "
            "container, so files outside volumes are lost. Store data in a volume"
        )
