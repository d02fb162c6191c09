"""Loads several Compose files into one document, in order, resolving `include` and `extends`."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import ConversionReport
from diegod.specs.compose.machine_files import MachineFiles
from diegod.specs.compose.merging import merged
from diegod.specs.compose.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposePlace,
    ComposeText,
    listed,
    mapping,
)
from diegod.specs.compose.reading import read_compose
from diegod.specs.expansion import size_of

#: Files that include one another, services that extend one another: more are a circle.
_DEPTH_MAX = 16


class ComposeLoader:
    """`variables`: the environment over the project's `.env`."""

    def __init__(
        self, files: MachineFiles, variables: Mapping[str, str], log: ConversionReport
    ) -> None:
        self._files = files
        self._variables = variables
        self._log = log
        self._parsed: dict[ComposePlace, ComposeMap] = {}  # by file and directory
        self._including: list[ComposePlace] = []

    def load(self, names: Sequence[str], folder: str = "", depth: int = 0) -> ComposeMap:
        """What all of them say together. Relative paths begin at the first file's folder."""
        folder = folder or str(Path(names[0]).parent)
        whole: ComposePart = ComposeMap({}, ComposePlace(names[0], 1, folder), {})
        for name in names:
            place = ComposePlace(name, 1, folder)
            with self._log.refusing(place, ""):
                whole = merged(whole, self._complete(place, depth))
        return mapping(whole)

    def _complete(self, file: ComposePlace, depth: int) -> ComposeMap:
        if file in self._including:
            raise ComposeError("`include` forms a cycle")
        one = self._with_bases(self._read(file), file.file, depth)
        if depth:
            self._repeat(one)
        self._including.append(file)
        try:
            return self._with_included(one, depth)
        finally:
            self._including.pop()

    def _read(self, file: ComposePlace) -> ComposeMap:
        """Parsed once, however many services extend it."""
        if file not in self._parsed:
            text, budget = self._files.given(file.file), self._files.budget
            self._parsed[file] = read_compose(text, file, self._variables, self._log, budget)
        return self._parsed[file]

    def _repeat(self, part: ComposePart) -> None:
        """Count it against the budget once more. Raises ExpansionError."""
        budget = self._files.budget
        if isinstance(part, ComposeText):
            budget.spend(size_of(part.text or ""), 1)
            return
        members = part.members if isinstance(part, ComposeMap) else {}
        budget.spend(sum(map(size_of, members)), 1)
        for each in members.values() if isinstance(part, ComposeMap) else part.items:
            self._repeat(each)

    def _with_included(self, one: ComposeMap, depth: int) -> ComposeMap:
        """Its own words win over those of the files that it includes."""
        included = one.get("include")
        if included is None:
            return one
        whole: ComposePart = one
        for number, each in enumerate(listed(included)):
            with self._log.refusing(each.place, f"include[{number}]"):
                if depth >= _DEPTH_MAX:
                    raise ComposeError("`include` forms a cycle")
                paths = each.get("path") if isinstance(each, ComposeMap) else each
                if paths is None:
                    raise ComposeError("`path` is required")
                base = each.place.folder
                names = [str(self._files.path(base, name)) for name in values.texts(paths)]
                folder = each.get("project_directory") if isinstance(each, ComposeMap) else None
                begins = str(self._files.path(base, values.text(folder))) if folder else ""
                if names:
                    whole = merged(self.load(names, begins, depth + 1), whole)
        return mapping(whole)

    def _with_bases(self, one: ComposeMap, file: str, depth: int) -> ComposeMap:
        """Each service with what it extends."""
        services = one.get("services")
        if not isinstance(services, ComposeMap):
            return one
        members = dict(services.members)
        for name, service in services.members.items():
            with self._log.refusing(services.keys[name], f"services.{name}.extends"):
                members[name] = self._extended(service, services, file, depth)
        complete = ComposeMap(members, services.place, services.keys)
        return ComposeMap({**one.members, "services": complete}, one.place, one.keys)

    def _extended(
        self, service: ComposePart, beside: ComposeMap, file: str, depth: int
    ) -> ComposePart:
        extends = service.get("extends") if isinstance(service, ComposeMap) else None
        if extends is None or not isinstance(service, ComposeMap):
            return service
        if depth >= _DEPTH_MAX:
            raise ComposeError("`extends` forms a cycle", extends.place)
        where = extends.get("file") if isinstance(extends, ComposeMap) else None
        named = extends.get("service") if isinstance(extends, ComposeMap) else extends
        if named is None:
            raise ComposeError("`service` is required", extends.place)
        if where is not None:
            file = str(self._files.path(where.place.folder, values.text(where)))
            place = ComposePlace(file, 1, str(Path(file).parent))
            beside = mapping(self._read(place).get("services") or ComposeText(None, place))
        name = values.text(named)
        if name not in beside.members:
            raise ComposeError(f"{file} has no service {name}", named.place)
        self._repeat(beside.members[name])
        base = self._extended(beside.members[name], beside, file, depth + 1)
        own = {key: value for key, value in service.members.items() if key != "extends"}
        return merged(base, ComposeMap(own, service.place, service.keys))
