"""Loads a Compose project: its name, its variables, and its files merged into one document.

Loading reads only the Compose files and the environment files. `project.py` converts the result.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from diegod.models import limits
from diegod.specs.compose import values
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.discovery import FILE_NAMES, find_sources
from diegod.specs.compose.loading import ComposeLoader
from diegod.specs.compose.machine_files import MachineFiles
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.parts import ComposeMap, ComposePart, ComposePlace, mapping
from diegod.specs.compose.selection import active_services, selected_services
from diegod.specs.compose.valid_names import valid_name
from diegod.specs.expansion import ExpansionError

_NAME_VARIABLE = "COMPOSE_PROJECT_NAME"


@dataclass(frozen=True)
class ComposeModel:
    """A loaded project. If `log` has rejections, the other fields hold what could be read."""

    name: str  # also the domain; empty if it cannot be determined
    log: ConversionReport
    files: MachineFiles
    document: ComposeMap
    file_names: tuple[str, ...] = ()  # empty if no Compose file was found
    directory: Path = Path()
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    all_services: tuple[str, ...] = ()  # including those of inactive profiles
    active: Mapping[str, ComposePart] = field(default_factory=dict)  # after profiles
    selected: tuple[str, ...] = ()  # of `active`: the named services and their dependencies
    #: The domain that releases before 0.3 used for this project, if it differs from `name`.
    earlier_name: str = ""

    def section(self, kind: str) -> ComposeMap:
        """A top-level mapping. Empty if it is missing or invalid; the log reports the latter."""
        return _section(self.document, kind, self.log)


def load_model(options: ComposeOptions, environment: Mapping[str, str]) -> ComposeModel:
    """Never raises for bad input: the model's log has the errors."""
    log, files = ConversionReport(), MachineFiles(environment.get("HOME", ""))
    place = ComposePlace((options.files or FILE_NAMES)[0], 1)
    try:
        with log.refusing(place, ""):
            return _load(options, environment, files, log)
    except ExpansionError:
        pass  # the log has it
    return ComposeModel(options.project_name, log, files, ComposeMap({}, place, {}))


def _load(
    options: ComposeOptions,
    environment: Mapping[str, str],
    files: MachineFiles,
    log: ConversionReport,
) -> ComposeModel:
    sources = find_sources(options, environment, files, log)
    variables = dict(sources.variables)
    called = options.project_name or variables.get(_NAME_VARIABLE, "")
    if not sources.files:
        place = ComposePlace(FILE_NAMES[0], 1)
        why = "not found in this directory or its parents: specify a Compose file"
        log.add(place, "", Conversion.REFUSED, why)
        return ComposeModel(called and _project_name(called), log, files, ComposeMap({}, place, {}))
    directory = files.path(sources.directory, ".")
    own = called or directory.name
    variables[_NAME_VARIABLE] = _project_name(own)
    document = ComposeLoader(files, variables, log).load(sources.files, sources.directory)
    with log.refusing(document.place, "name"):
        if not called and (given := document.get("name")):
            own = values.text(given)
    services = _section(document, "services", log)
    active = active_services(services, options, variables, log)
    return ComposeModel(
        name=_project_name(own),
        log=log,
        files=files,
        document=document,
        file_names=sources.files,
        directory=directory,
        variables=variables,
        all_services=tuple(services.members),
        active=active,
        selected=selected_services(services, active, options, log),
    )


def _project_name(text: str) -> str:
    return valid_name(text.lower())[: limits.NAME_BYTES_MAX // 2] or "compose"


def _section(document: ComposeMap, kind: str, log: ConversionReport) -> ComposeMap:
    found = document.get(kind)
    if found is not None:
        with log.refusing(found.place, kind):
            return mapping(found)
    return ComposeMap({}, document.place, {})
