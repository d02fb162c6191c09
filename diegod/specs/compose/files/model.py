"""Loads a Compose project: its name, its variables, and its files merged into one document.

Loading reads only the Compose files and the environment files. `project.py` converts the result.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from diegod.specs.compose.conversion_report import ConversionReport
from diegod.specs.compose.files.discovery import FILE_NAMES, ProjectSources, find_sources
from diegod.specs.compose.files.loading import ComposeLoader
from diegod.specs.compose.files.machine_files import MachineFiles
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposePlace,
    ComposeText,
    mapping,
)
from diegod.specs.compose.files.project_names import (
    NAME_VARIABLE,
    derived_name,
    earlier_name,
    given_name,
)
from diegod.specs.compose.files.selection import active_services, selected_services
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.env_files import with_variables
from diegod.specs.expansion import ExpansionError


@dataclass(frozen=True)
class ComposeModel:
    """A loaded project. If `log` has rejections, the other fields hold what could be read."""

    name: str  # also the domain; empty if it cannot be determined
    log: ConversionReport
    files: MachineFiles
    document: ComposeMap
    options: ComposeOptions
    file_names: tuple[str, ...] = ()  # empty if no Compose file was found
    directory: Path = Path()
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    all_services: tuple[str, ...] = ()  # including those of inactive profiles
    active: Mapping[str, ComposePart] = field(default_factory=dict)  # after profiles
    selected: tuple[str, ...] = ()  # of `active`: the named services and their dependencies
    #: Releases before 0.3 derived another name or `${COMPOSE_PROJECT_NAME}` from these files.
    had_other_names: bool = False
    #: The Compose files by name, because standard input cannot be read twice.
    texts: dict[str, str] = field(default_factory=dict, repr=False)

    def section(self, kind: str) -> ComposeMap:
        """A top-level mapping. Empty if it is missing or invalid; the log reports the latter."""
        return _section(self.document, kind, self.log)


def load_model(options: ComposeOptions, environment: Mapping[str, str]) -> ComposeModel:
    """Load the project. Bad input never raises: the model's log has the errors."""
    return _load(options, environment, {}, is_earlier=False)


def with_options(
    model: ComposeModel, options: ComposeOptions, environment: Mapping[str, str]
) -> ComposeModel:
    """Load the same files again, with another selection of services and a new log."""
    return _load(options, environment, model.texts, is_earlier=False)


def with_earlier_names(
    model: ComposeModel, options: ComposeOptions, environment: Mapping[str, str]
) -> ComposeModel:
    """Load the project again, with the name and `${COMPOSE_PROJECT_NAME}` of an earlier release."""
    return _load(options, environment, model.texts, is_earlier=True)


def _load(
    options: ComposeOptions,
    environment: Mapping[str, str],
    texts: dict[str, str],
    *,
    is_earlier: bool,
) -> ComposeModel:
    log, files = ConversionReport(), MachineFiles(environment.get("HOME", ""))
    place = ComposePlace((options.files or FILE_NAMES)[0], 1)
    model = ComposeModel("", log, files, ComposeMap({}, place, {}), options, texts=texts)
    with suppress(ExpansionError), log.refusing(place, ""):  # the log has the error
        sources = find_sources(options, environment, files, log)
        if sources.files:
            return _with_files(model, options, sources, is_earlier=is_earlier)
        if given := options.project_name or sources.variables.get(NAME_VARIABLE):
            model = replace(model, name=given_name(given))
        raise ComposeError("not found in this directory or its parents: specify a Compose file")
    return model


def _with_files(
    model: ComposeModel, options: ComposeOptions, sources: ProjectSources, *, is_earlier: bool
) -> ComposeModel:
    log, directory = model.log, model.files.path(sources.directory, ".")
    loader = ComposeLoader(model.files, log, model.texts)
    given = options.project_name or sources.variables.get(NAME_VARIABLE, "")
    declared = None if given else loader.declared_name(sources.files)
    earlier_variable = earlier_name(given or directory.name)
    name = ""
    with log.refusing(declared.place if declared else ComposePlace(sources.files[0], 1), "name"):
        written = _expanded(declared, sources.variables) if declared else directory.name
        name = given_name(given) if given else derived_name(written)
    variables = {**sources.variables, NAME_VARIABLE: earlier_variable if is_earlier else name}
    document = loader.load(sources.files, sources.directory, variables)
    earlier = earlier_variable
    if not given and (declared := declared or loader.included_name):
        earlier = earlier_name(_expanded(declared, {**variables, NAME_VARIABLE: earlier_variable}))
    services = _section(document, "services", log)
    active = active_services(services, options, variables, log)
    return replace(
        model,
        name=earlier if is_earlier else name,
        document=document,
        file_names=sources.files,
        directory=directory,
        variables=variables,
        all_services=tuple(services.members),
        active=active,
        selected=selected_services(services, active, options, log),
        had_other_names=not is_earlier and {earlier, earlier_variable} != {name},
    )


def _expanded(name: ComposeText, variables: Mapping[str, str]) -> str:
    try:
        return with_variables(name.text or "", variables)[0]
    except ValueError:
        return name.text or ""  # the loader reports the error


def _section(document: ComposeMap, kind: str, log: ConversionReport) -> ComposeMap:
    found = document.get(kind)
    if found is not None:
        with log.refusing(found.place, kind):
            return mapping(found)
    return ComposeMap({}, document.place, {})
