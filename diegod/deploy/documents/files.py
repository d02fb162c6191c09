"""Reads definitions from spec files."""

from collections.abc import Iterator, Sequence

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.validation.admission import Definition
from diegod.specs.apply_order import DocumentKey, key_of
from diegod.specs.files import SpecFile, read_spec_file
from diegod.specs.reader import KINDS
from diegod.v1.database_pb2 import DatabaseDefinition
from diegod.v1.definition_pb2 import TaskDefinition, TaskScheduleDefinition

#: The fields that a schedule's document may omit, because the command line provides them.
_GIVEN_BY_NAME = ("task_guid", "name")


def read_documents(names: Sequence[str]) -> list[Definition]:
    """Read all documents of these files. Raise DeployError with the problems of all files."""
    files = [read_spec_file(name) for name in names]
    problems = [line for file in files for line in (*file.problems, *_engine_problems(file))]
    if problems := [*problems, *_given_twice(files)]:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", problems)
    documents = [document for file in files for document in file.documents]
    return [document.definition for document in documents if document.definition is not None]


def read_schedule(file: str, name: str) -> TaskScheduleDefinition:
    """Read a file's only document as the schedule with this name. Raises DeployError.

    The document is a task without its guid, or a complete schedule. `admitted` reports any
    remaining problems.
    """
    read = read_spec_file(file)
    problems = [
        f"{file}:{problem.line} {problem}"
        for problem in read.found
        if not (problem.is_missing and problem.path in _GIVEN_BY_NAME)
    ]
    problems += [
        f"{file}:{document.line} kind: {document.kind} is neither task nor task_schedule"
        for document in read.documents
        if document.kind in KINDS and document.kind not in ("task", "task_schedule")
    ]
    if problems or len(read.documents) != 1:
        many = [] if problems else [f"{file} has {len(read.documents)} documents, expected one"]
        raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", [*problems, *many])
    definition = read.documents[0].definition
    if isinstance(definition, TaskDefinition):
        definition.ClearField("task_guid")  # each of its tasks gets its own
        definition.ClearField("name")
        return TaskScheduleDefinition(name=name, domain=definition.domain, task=definition)
    assert isinstance(definition, TaskScheduleDefinition)
    if definition.name not in ("", name):
        raise DeployError(
            Reason.INVALID_REQUEST, f"{file} defines the schedule {definition.name}, not {name}"
        )
    definition.name = name
    return definition


def _engine_problems(file: SpecFile) -> Iterator[str]:
    """The reader of spec files knows no database engines."""
    for document in file.documents:
        if isinstance(document.definition, DatabaseDefinition) and not document.problems:
            from diegod.deploy.documents.databases import document_problems  # slow to import

            for each in document_problems(document.definition):
                yield one_line(f"{file.name}:{document.lines.get(each.path, document.line)} {each}")


def _given_twice(files: Sequence[SpecFile]) -> Iterator[str]:
    """Yield an error for each resource that is defined twice."""
    first: dict[DocumentKey, str] = {}
    for file in files:
        for document in file.documents:
            if document.definition is None or document.problems:
                continue
            key, place = key_of(document.definition), f"{file.name}:{document.line}"
            if key[0] == "database":  # its server has its name
                key = ("lrp", *key[1:])
            if first.setdefault(key, place) is not place:
                yield f"{place} {document.kind} {key[1]} is already defined at {first[key]}"
