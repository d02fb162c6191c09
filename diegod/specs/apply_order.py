"""Sorts documents for `apply`, so that dependencies come first. Pure."""

from collections.abc import Iterator, Sequence

from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1 import definition_pb2
from diegod.v1.database_pb2 import DatabaseDefinition

Document = (
    definition_pb2.TaskDefinition
    | definition_pb2.LrpDefinition
    | definition_pb2.TaskScheduleDefinition
    | definition_pb2.DomainDefinition
    | definition_pb2.VolumeDefinition
    | DatabaseDefinition
)
#: The kind and the name, which is a task's guid or an LRP's process guid.
Ref = tuple[str, str]
#: Kind, name and domain. Two documents with the same key describe the same thing.
DocumentKey = tuple[str, str, str]


class CycleError(Exception):
    """The documents have a dependency cycle, so none of them could ever be placed."""

    def __init__(self, refs: Sequence[Ref]) -> None:
        self.refs = tuple(refs)
        around = " → ".join(f"{kind} {name}" for kind, name in [*refs, refs[0]])
        super().__init__(f"depends_on forms a cycle: {around}")


def ref_of(document: Document) -> Ref:
    if isinstance(document, definition_pb2.TaskDefinition):
        return "task", document.task_guid
    if isinstance(document, definition_pb2.LrpDefinition):
        return "lrp", document.process_guid
    if isinstance(document, definition_pb2.TaskScheduleDefinition):
        return "task_schedule", document.name
    if isinstance(document, definition_pb2.VolumeDefinition):
        return "volume", document.name
    if isinstance(document, DatabaseDefinition):
        return "database", document.name
    return "domain", document.domain


def key_of(document: Document) -> DocumentKey:
    """Tasks, LRPs and databases are named per domain, and other kinds per cluster."""
    kind, name = ref_of(document)
    if isinstance(document, definition_pb2.TaskDefinition | definition_pb2.LrpDefinition):
        return kind, name_of(document), document.domain or DEFAULT_DOMAIN
    if isinstance(document, DatabaseDefinition):
        return kind, name, document.domain or DEFAULT_DOMAIN
    return kind, name, ""


def in_apply_order(documents: Sequence[Document]) -> list[Document]:
    """Put domains, volumes and databases first, and the others after their dependencies.

    The given order is otherwise retained. Dependencies that are not among the documents are left to
    the cluster. Raises CycleError.
    """
    by_key = {key_of(each): each for each in documents}
    order = _Order(by_key)
    for key in by_key:
        order.visit(key)
    ranks = {"domain": 0, "volume": 1, "database": 2}
    return sorted(order.done.values(), key=lambda each: ranks.get(ref_of(each)[0], len(ranks)))


class _Order:
    """A depth-first walk along `depends_on`."""

    def __init__(self, by_key: dict[DocumentKey, Document]) -> None:
        self._by_key = by_key
        self._by_guid = {ref_of(each): key for key, each in reversed(by_key.items())}
        self.done: dict[DocumentKey, Document] = {}

    def visit(self, first: DocumentKey) -> None:
        if first in self.done:
            return
        path = {first: self._dependencies_of(first)}  # each with its remaining dependencies
        while path:
            key, others = next(reversed(path.items()))
            other = next((each for each in others if each not in self.done), None)
            if other is None:
                del path[key]
                self.done[key] = self._by_key[key]
            elif other in path:
                around = list(path)
                raise CycleError([each[:2] for each in around[around.index(other) :]])
            else:
                path[other] = self._dependencies_of(other)

    def _dependencies_of(self, key: DocumentKey) -> Iterator[DocumentKey]:
        """Resolve a document's dependencies: first by name in its domain, and then by guid."""
        document = self._by_key[key]
        for ref in waits_for(document):
            own = (*ref, document.domain or DEFAULT_DOMAIN)
            if own in self._by_key:
                yield own
            elif ref in self._by_guid:
                yield self._by_guid[ref]


def waits_for(document: Document) -> list[Ref]:
    if isinstance(document, definition_pb2.TaskScheduleDefinition):
        steps = {("task", step.name) for step in document.steps}
        tasks = [document.task, *(step.task for step in document.steps)]
        found = [ref for task in tasks for ref in _dependencies(task.depends_on)]
        return [ref for ref in found if ref not in steps]
    if isinstance(document, definition_pb2.TaskDefinition | definition_pb2.LrpDefinition):
        return _dependencies(document.depends_on)
    return []


def _dependencies(given: Sequence[definition_pb2.Dependency]) -> list[Ref]:
    return [("lrp", each.lrp) if each.lrp else ("task", each.task) for each in given]
