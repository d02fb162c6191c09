"""Reads definitions from spec files."""

from collections.abc import Iterator, Sequence

from diegod.deploy.errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.admission import Definition
from diegod.specs.apply_order import DocumentKey, key_of
from diegod.specs.files import SpecFile, read_spec_file
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition

_KINDS = ("task", "lrp", "task_schedule", "domain", "volume")
#: What a schedule's document may leave out, since the command line has it.
_GIVEN_BY_NAME = ("task_guid", "name")


def read_tasks(names: Sequence[str]) -> list[TaskDefinition]:
    """Every task of these files. Raises DeployError with all that is wrong with all of them."""
    found = _read(names, "task")
    return [each for each in found if isinstance(each, TaskDefinition)]


def read_lrps(names: Sequence[str]) -> list[LrpDefinition]:
    """Every LRP of these files. Raises DeployError with all that is wrong with all of them."""
    found = _read(names, "lrp")
    return [each for each in found if isinstance(each, LrpDefinition)]


def read_documents(names: Sequence[str]) -> list[Definition]:
    """Every document of these files. Raises DeployError with all that is wrong with all of them."""
    files = [read_spec_file(name) for name in names]
    return _all_of(files, [*_given_twice(files)])


def read_schedule(file: str, name: str) -> TaskScheduleDefinition:
    """The one document of a file as the schedule of this name: a task without its guid, or a whole
    schedule. What is then still wrong is for `flags.admitted` to tell. Raises DeployError."""
    read = read_spec_file(file)
    problems = [
        f"{file}:{problem.line} {problem}"
        for problem in read.found
        if not (problem.is_missing and problem.path in _GIVEN_BY_NAME)
    ]
    problems += [
        f"{file}:{document.line} kind: {document.kind} is neither task nor task_schedule"
        for document in read.documents
        if document.kind in _KINDS and document.kind not in ("task", "task_schedule")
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


def _read(names: Sequence[str], kind: str) -> list[Definition]:
    """`kind`: that all of them have to be of."""
    files = [read_spec_file(name) for name in names]
    return _all_of(files, [line for file in files for line in _of_other_kind(file, kind)])


def _all_of(files: Sequence[SpecFile], others: Sequence[str]) -> list[Definition]:
    """What the files hold; `others`: what is wrong with them as far as this command goes."""
    problems = [*(line for file in files for line in file.problems), *others]
    if problems:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was stored", problems)
    documents = [document for file in files for document in file.documents]
    return [document.definition for document in documents if document.definition is not None]


def _given_twice(files: Sequence[SpecFile]) -> Iterator[str]:
    """Only one of two definitions of one thing could be meant, and nobody can say which."""
    first: dict[DocumentKey, str] = {}
    for file in files:
        for document in file.documents:
            if document.definition is None or document.problems:
                continue
            key, place = key_of(document.definition), f"{file.name}:{document.line}"
            if first.setdefault(key, place) is not place:
                yield f"{place} {' '.join(key[:2])} is already defined at {first[key]}"


def _of_other_kind(file: SpecFile, kind: str) -> list[str]:
    return [
        f"{file.name}:{document.line} kind: {document.kind} is not supported by this command. "
        f"Use diegod apply {file.name}"
        for document in file.documents
        if document.kind in _KINDS and document.kind != kind
    ]
