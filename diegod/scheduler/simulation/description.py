"""Reads a JSON description of a cluster and its workloads, and reports all problems at once.

`outcome` runs the simulation.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from diegod.contracts.strategy import Work
from diegod.models.definitions.constraints import parse_constraint
from diegod.models.hints.did_you_mean import closest
from diegod.models.validation.defaults import DEFAULT_DOMAIN

#: The default memory and disk of a cell, large enough to limit nothing.
PLENTY_MB = 2**32 - 1
_NUMBER_MAX = 2**32 - 1
_INSTANCES_MAX = 10_000_000
_PROBLEMS_MAX = 100


@dataclass(frozen=True)
class DescribedCell:
    cell_id: str
    zone: str = "z1"
    memory_mb: int = PLENTY_MB
    disk_mb: int = PLENTY_MB
    containers: int = 250
    tags: tuple[str, ...] = ()
    optional_tags: tuple[str, ...] = ()
    rootfs: tuple[str, ...] = ("preloaded:linux",)
    starting: int = 0
    os: str = "linux"
    os_version: str = ""
    arch: str = "amd64"
    cpus: int = 1
    cpu_percent_used: int = 0
    memory_mb_used: int | None = None  # None: what its running instances have reserved


@dataclass(frozen=True)
class DescribedInstance:
    """An instance that is already running."""

    process_guid: str
    index: int
    cell_id: str
    memory_mb: int = 0
    disk_mb: int = 0


@dataclass(frozen=True)
class Description:
    cells: tuple[DescribedCell, ...] = ()
    running: tuple[DescribedInstance, ...] = ()
    work: tuple[Work, ...] = ()
    strategy: str = "spread"
    starting_weight: float = 0.25
    binpack_weight: float = 0.0
    starting_max: int = 0


class DescriptionError(ValueError):
    def __init__(self, problems: list[str]) -> None:
        super().__init__(f"{len(problems)} problems: {problems[0]}")
        self.problems = problems


def read(document: object, strategies: Collection[str]) -> Description:
    """Parse a description. Raise DescriptionError with every problem and its location."""
    return _Reader(strategies).description(document)


_MISSING = object()
# replaces a non-object, so that its missing fields are not reported too
_NO_OBJECT: Mapping[str, Any] = {}
_COMMON_FIELDS = (
    *("memory_mb", "disk_mb", "rootfs", "tags"),
    *("constraints", "max_per_cell", "max_per_zone", "domain", "parameters"),
)


@dataclass
class _Reader:
    strategies: Collection[str]
    problems: list[str] = field(default_factory=list)

    def description(self, document: object) -> Description:
        top = self._object(document, "", ("cells", "running", "work", "strategy", "settings"))
        cells = tuple(self._each(top, "cells", self._cell))
        running = tuple(self._each(top, "running", self._running))
        work = [each for some in self._each(top, "work", self._work) for each in some]
        settings = self._object(
            top.get("settings", {}),
            "settings",
            ("starting_weight", "binpack_weight", "starting_max"),
        )
        described = Description(
            cells,
            running,
            (),
            self._text(top, "", "strategy", "spread"),
            self._share(settings, "starting_weight", 0.25, 1000),
            self._share(settings, "binpack_weight", 0.0, 1),
            self._number(settings, "settings", "starting_max", 0),
        )
        if described.strategy not in self.strategies:
            known = ", ".join(self.strategies)
            self._add("strategy", f'unknown strategy "{described.strategy}"; available: {known}')
        self._find_duplicates(described, work)
        if self.problems:
            raise DescriptionError(self.problems[:_PROBLEMS_MAX])
        runs = {(each.process_guid, each.index) for each in running}
        left = (w for w in work if w.kind == "task" or (w.guid, w.index) not in runs)
        return Description(**{**vars(described), "work": tuple(left)})

    def _cell(self, value: object, at: str) -> DescribedCell:
        names = tuple(DescribedCell.__dataclass_fields__)
        given = self._object(value, at, names)
        return DescribedCell(
            self._text(given, at, "cell_id"),
            self._text(given, at, "zone", "z1"),
            self._number(given, at, "memory_mb", PLENTY_MB),
            self._number(given, at, "disk_mb", PLENTY_MB),
            self._number(given, at, "containers", 250),
            self._texts(given, at, "tags", ()),
            self._texts(given, at, "optional_tags", ()),
            self._texts(given, at, "rootfs", ("preloaded:linux",)),
            self._number(given, at, "starting", 0),
            self._text(given, at, "os", "linux"),
            self._text(given, at, "os_version", ""),
            self._text(given, at, "arch", "amd64"),
            max(self._number(given, at, "cpus", 1), 1),
            self._number(given, at, "cpu_percent_used", 0),
            self._number(given, at, "memory_mb_used", 0) if "memory_mb_used" in given else None,
        )

    def _running(self, value: object, at: str) -> DescribedInstance:
        given = self._object(value, at, tuple(DescribedInstance.__dataclass_fields__))
        return DescribedInstance(
            self._text(given, at, "process_guid"),
            self._number(given, at, "index", 0),
            self._text(given, at, "cell_id"),
            self._number(given, at, "memory_mb", 0),
            self._number(given, at, "disk_mb", 0),
        )

    def _work(self, value: object, at: str) -> list[Work]:
        is_task = isinstance(value, Mapping) and "task_guid" in value
        own = ("task_guid",) if is_task else ("process_guid", "instances", "index")
        given = self._object(value, at, (*own, *_COMMON_FIELDS))
        guid = self._text(given, at, own[0])
        if "instances" in given and "index" in given:
            self._add(at, "set either instances or index, not both")
        first = self._number(given, at, "index", 0) if "index" in given else 0
        count = 1 if "index" in given else self._number(given, at, "instances", 1, _INSTANCES_MAX)
        memory_mb = self._number(given, at, "memory_mb", 0)
        disk_mb = self._number(given, at, "disk_mb", 0)
        rootfs = self._text(given, at, "rootfs", "")
        tags = frozenset(self._texts(given, at, "tags", ()))
        any_index = Work(
            "task" if is_task else "lrp",
            guid,
            first,
            memory_mb,
            disk_mb,
            1,
            rootfs,
            tags,
            constraints=self._constraints(given, at),
            max_per_cell=self._number(given, at, "max_per_cell", 0),
            max_per_zone=self._number(given, at, "max_per_zone", 0),
            domain=self._text(given, at, "domain", DEFAULT_DOMAIN),
            parameters=self._parameters(given.get("parameters", {}), f"{at}.parameters"),
        )
        return [replace(any_index, index=index) for index in range(first, first + count)]

    def _parameters(self, given: object, at: str) -> tuple[tuple[str, str], ...]:
        if isinstance(given, Mapping) and all(isinstance(x, str) for x in given.values()):
            return tuple(sorted(given.items()))
        self._add(at, "must be an object whose values are strings")
        return ()

    def _constraints(self, given: Mapping[str, Any], at: str) -> tuple[str, ...]:
        texts = self._texts(given, at, "constraints", ())
        for number, text in enumerate(texts):
            try:
                parse_constraint(text)
            except ValueError as error:
                self._add(f"{at}.constraints[{number}]", str(error))
        return texts

    def _find_duplicates(self, described: Description, work: list[Work]) -> None:
        cell_ids: set[str] = set()
        for number, cell in enumerate(described.cells):
            if cell.cell_id and cell.cell_id in cell_ids:
                self._add(f"cells[{number}].cell_id", f'duplicate cell "{cell.cell_id}"')
            cell_ids.add(cell.cell_id)
        seen: set[tuple[str, str, int]] = set()
        for number, each in enumerate(described.running):
            at = f"running[{number}]"
            if each.cell_id and each.cell_id not in cell_ids:
                self._add(f"{at}.cell_id", f'unknown cell "{each.cell_id}"')
            if ("lrp", each.process_guid, each.index) in seen:
                self._add(at, f"{each.process_guid}/{each.index} is listed twice")
            seen.add(("lrp", each.process_guid, each.index))
        seen.clear()
        for workload in work:
            key = (workload.kind, workload.guid, workload.index)
            if workload.guid and key in seen:
                title = (
                    workload.guid
                    if workload.kind == "task"
                    else f"{workload.guid}/{workload.index}"
                )
                self._add("work", f"{title} is listed twice")
            seen.add(key)

    def _each(
        self, given: Mapping[str, Any], name: str, read_one: Callable[[object, str], Any]
    ) -> Iterator[Any]:
        values = given.get(name, [])
        if not isinstance(values, list):
            self._add(name, "must be a list")
            return
        for number, value in enumerate(values):
            yield read_one(value, f"{name}[{number}]")

    def _object(self, value: object, at: str, names: tuple[str, ...]) -> Mapping[str, Any]:
        if not isinstance(value, Mapping):
            self._add(at, "must be an object")
            return _NO_OBJECT
        for name in value:
            if name not in names:
                near = closest(name, names)
                hint = (
                    f'; did you mean "{near}"?' if near else f"; valid fields: {', '.join(names)}"
                )
                self._add(_join(at, str(name)), f"unknown field{hint}")
        return value

    def _text(
        self, given: Mapping[str, Any], at: str, name: str, default: object = _MISSING
    ) -> str:
        value = given.get(name, default)
        if value is _MISSING:
            if given is not _NO_OBJECT:
                self._add(_join(at, name), "is required")
        elif not isinstance(value, str):
            self._add(_join(at, name), "must be a string")
        elif not value and default is _MISSING:
            self._add(_join(at, name), "must not be empty")
        return value if isinstance(value, str) else ""

    def _texts(
        self, given: Mapping[str, Any], at: str, name: str, default: tuple[str, ...]
    ) -> tuple[str, ...]:
        value = given.get(name, default)
        if not isinstance(value, list | tuple) or not all(isinstance(each, str) for each in value):
            self._add(_join(at, name), "must be a list of strings")
            return default
        return tuple(value)

    def _number(
        self, given: Mapping[str, Any], at: str, name: str, default: int, most: int = _NUMBER_MAX
    ) -> int:
        value = given.get(name, default)
        if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= most:
            self._add(_join(at, name), f"must be an integer from 0 to {most}")
            return default
        return value

    def _share(self, given: Mapping[str, Any], name: str, default: float, most: float) -> float:
        value = given.get(name, default)
        if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= most:
            self._add(f"settings.{name}", f"must be a number from 0 to {most:g}")
            return default
        return float(value)

    def _add(self, at: str, what: str) -> None:
        self.problems.append(f"{at or 'the description'}: {what}")


def _join(at: str, name: str) -> str:
    return f"{at}.{name}" if at else name
