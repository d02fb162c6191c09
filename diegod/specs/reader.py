"""Converts a parsed document to a definition, and reports every problem in it.

It walks the message descriptors, so a new field in `definition.proto` needs no change here. It does
not stop at the first problem: each is recorded with its path and line, and the fields that could be
read are validated too, so the user can fix a file in one pass. Pure: `diegod.specs.files` does I/O.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from diegod.models.descriptors import field_named, fields, is_map
from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.invisible_characters import first_invisible
from diegod.models.network.routes import convert_to_ascii
from diegod.models.network.workload_names import guid_of, set_identity
from diegod.models.validation import admission
from diegod.specs.foreign_names import our_field, our_kind
from diegod.specs.nodes import Entry, Mapping, Node, Scalar, Sequence, described
from diegod.specs.values import MismatchError, empty_value, map_key, scalar, text_key
from diegod.v1 import database_pb2, definition_pb2

#: The document types that this release supports, by the value of `kind`.
KINDS: dict[str, type[admission.Definition]] = {
    "task": definition_pb2.TaskDefinition,
    "lrp": definition_pb2.LrpDefinition,
    "task_schedule": definition_pb2.TaskScheduleDefinition,
    "domain": definition_pb2.DomainDefinition,
    "volume": definition_pb2.VolumeDefinition,
    "database": database_pb2.DatabaseDefinition,
}


@dataclass(frozen=True)
class SpecProblem:
    line: int
    path: str
    message: str
    is_missing: bool = False  # a required field is absent

    def __str__(self) -> str:
        return f"{self.path}: {self.message}" if self.path else self.message


@dataclass(frozen=True)
class SpecDocument:
    """One document of a file. `definition` is valid only if there are no problems."""

    kind: str
    line: int
    definition: admission.Definition | None
    problems: tuple[SpecProblem, ...]
    lines: dict[str, int] = field(default_factory=dict, compare=False)  # by the path of a field


def read_document(node: Node) -> SpecDocument:
    """Read one document. Its header selects the kind, and all other keys are definition fields."""
    if not isinstance(node, Mapping):
        found = f"a document must be a mapping with a kind, not {described(node)}"
        return SpecDocument("", node.line, None, (SpecProblem(node.line, "", found),))
    heads = [entry for entry in node.entries if entry.key.value == "kind"]
    is_compose = any(entry.key.value == "services" for entry in node.entries)
    kind, problem = _kind(
        heads, node.line, "; for a Compose file, use diegod compose up" if is_compose else ""
    )
    if problem:
        return SpecDocument(kind, node.line, None, (problem,))
    body = Mapping(tuple(e for e in node.entries if e is not heads[0]), node.line)
    definition = KINDS[kind]()
    walk = _Walk()
    walk.message(body, definition, "")
    if isinstance(definition, admission.Work) and definition.name and not guid_of(definition):
        set_identity(definition, definition.name, "")  # `apply` treats a lone guid as a name
        walk.lines["process_guid"] = walk.lines["task_guid"] = walk.lines["name"]
    if isinstance(definition, definition_pb2.LrpDefinition):
        convert_to_ascii(definition.routes)
    walk.admit(definition, node.line)
    ordered = sorted(walk.problems, key=lambda found: found.line)
    return SpecDocument(kind, node.line, definition, tuple(ordered), walk.lines)


def _kind(heads: list[Entry], line: int, cure: str) -> tuple[str, SpecProblem | None]:
    """Read the document's kind, without which no other field can be validated."""
    *others, last = KINDS
    expected = f"{', '.join(others)} or {last}"
    if not heads:
        return "", SpecProblem(line, "kind", f"is required: {expected}{cure}")
    node = heads[0].node
    value = node.value if isinstance(node, Scalar) else None
    if isinstance(value, str) and value in KINDS:
        return value, None
    near = our_kind(str(value)) or closest(str(value).strip().lower(), KINDS)
    hint = f"; did you mean {near}?" if near else ""
    found = f"{described(node)} is not a valid kind; expected {expected}{hint}"
    return "", SpecProblem(node.line, "kind", found)


@dataclass
class _Walk:
    """One pass over one document."""

    problems: list[SpecProblem] = field(default_factory=list)
    lines: dict[str, int] = field(default_factory=dict)  # of every path that the document has
    meant: list[str] = field(default_factory=list)  # misnamed; not also reported as missing

    def message(self, node: Node, message: Message, path: str) -> None:
        if not isinstance(node, Mapping):
            self._problem(node.line, path, f"expected a mapping, got {described(node)}")
            return
        first_lines: dict[str, int] = {}
        chosen: dict[str, str] = {}  # the member that is set, by oneof
        for entry in node.entries:
            name = str(entry.key.value)
            here = _below(path, name)
            known = field_named(message, name)
            if name in first_lines:
                self._problem(entry.key.line, here, f"is already set on line {first_lines[name]}")
            elif known is None:
                self._unknown(message, name, path, entry.key.line)
            elif not self._second_of_oneof(known, chosen, entry, here):
                self.lines[here] = entry.key.line
                self._field(entry.node, message, known, here)
            first_lines.setdefault(name, entry.key.line)

    def _unknown(self, message: Message, name: str, around: str, line: int) -> None:
        if hidden := first_invisible(name):
            found = f"unknown field: the name contains {hidden}, perhaps in place of a space"
            self._problem(line, _below(around, name.strip()), found)
            return
        names = [member.name for member in fields(message)]
        ours = our_field(message.DESCRIPTOR.name, name, names)
        hint = f"; did you mean {ours}?" if ours else ""
        self._problem(line, _below(around, name), f"unknown field{hint}")
        if ours:
            self.meant.append(_below(around, ours.partition(":")[0]))

    def _second_of_oneof(
        self, known: FieldDescriptor, chosen: dict[str, str], entry: Entry, here: str
    ) -> bool:
        oneof = known.containing_oneof
        if oneof is None:
            return False
        other = chosen.setdefault(oneof.name, known.name)
        if other == known.name:
            return False
        self._problem(
            entry.key.line, here, f"cannot be combined with {other}: set only one of them"
        )
        return True

    def _field(self, node: Node, message: Message, known: FieldDescriptor, path: str) -> None:
        if _is_nothing(node) and (known.is_repeated or known.message_type is not None):
            return  # `ports:` with nothing but comments below it
        if is_map(known):
            assert known.message_type is not None
            value = known.message_type.fields_by_name["value"]
            self._map(node, getattr(message, known.name), value, path)
        elif known.is_repeated:
            self._list(node, getattr(message, known.name), known, path)
        elif known.message_type is not None:
            member = getattr(message, known.name)
            member.SetInParent()  # an empty message differs from an omitted one
            self.message(node, member, path)
        else:
            try:
                setattr(message, known.name, scalar(node, known))
            except MismatchError as mismatch:
                self._problem(node.line, path, str(mismatch))

    def _map(self, node: Node, values: Any, known: FieldDescriptor, path: str) -> None:
        """Read a map field. `known` describes its values, which are strings or integers."""
        if not isinstance(node, Mapping):
            kind = "strings" if _is_text(known) else "integers"
            found = f"expected a mapping of names to {kind}, got {described(node)}"
            self._problem(node.line, path, found)
            return
        first_lines: dict[str, int] = {}
        for entry in node.entries:
            here = f"{path}.{entry.key.source}"
            self.lines[here] = entry.key.line
            if entry.key.source in first_lines:
                line = first_lines[entry.key.source]
                self._problem(entry.key.line, here, f"is already set on line {line}")
                continue
            first_lines[entry.key.source] = entry.key.line
            self._map_entry(entry, values, known, here)

    def _map_entry(self, entry: Entry, values: Any, known: FieldDescriptor, path: str) -> None:
        assert known.containing_type is not None
        try:
            name = map_key(entry.key, known.containing_type.fields_by_name["key"])
            if isinstance(entry.node, Scalar) and _is_text(known):
                values[name] = text_key(entry.node)
            else:
                values[name] = scalar(entry.node, known)
        except MismatchError as mismatch:
            self._problem(entry.node.line, path, str(mismatch))

    def _list(self, node: Node, values: Any, known: FieldDescriptor, path: str) -> None:
        if not isinstance(node, Sequence):
            self._problem(node.line, path, f"expected a list, got {described(node)}")
            return
        for number, item in enumerate(node.items):
            here = f"{path}[{number}]"
            self.lines[here] = item.line
            if known.message_type is not None:
                self.message(item, values.add(), here)
            else:
                self._list_item(item, values, known, here)

    def _list_item(self, item: Node, values: Any, known: FieldDescriptor, path: str) -> None:
        """Read a list item. An invalid one is left empty, so later items retain their indexes."""
        try:
            values.append(scalar(item, known))
        except MismatchError as mismatch:
            values.append(empty_value(known))
            self._problem(item.line, path, str(mismatch))

    def admit(self, definition: admission.Definition, line: int) -> None:
        """Validate the fields that could be read, and record their problems."""
        unread = _Paths([*(problem.path for problem in self.problems), *self.meant])
        for problem in admission.problems(definition):
            if not unread.touch(problem.path):
                where = self._line_of(problem.path, line)
                is_missing = not getattr(definition, problem.path, True)
                found = SpecProblem(where, problem.path, problem.message, is_missing)
                self.problems.append(found)

    def _line_of(self, path: str, line: int) -> int:
        """Return the line of a path, or of its nearest ancestor in the document."""
        around = (each for each in _outwards(path) if each in self.lines)
        return self.lines.get(next(around, ""), line)

    def _problem(self, line: int, path: str, message: str) -> None:
        self.problems.append(SpecProblem(line, path, message))


def _below(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _is_nothing(node: Node) -> bool:
    return isinstance(node, Scalar) and node.value is None


def _is_text(known: FieldDescriptor) -> bool:
    return known.cpp_type == FieldDescriptor.CPPTYPE_STRING


class _Paths:
    """Paths that already have an error, so that overlapping paths are not reported again."""

    def __init__(self, paths: Iterable[str]) -> None:
        self._given = set(paths)
        self._around = {each for path in self._given for each in _outwards(path)}

    def touch(self, path: str) -> bool:
        """Whether `path` equals, contains or is inside one of these paths."""
        return path in self._around or any(each in self._given for each in _outwards(path))


def _outwards(path: str) -> Iterator[str]:
    """Yield a path and its ancestors: `a.b[0].c`, `a.b[0]`, `a.b`, `a`."""
    while path:
        yield path
        path = path[: max(path.rfind("."), path.rfind("["), 0)]
