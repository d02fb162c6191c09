"""Loads a Compose project, and reduces it to the services that a command names."""

from collections.abc import Collection
from dataclasses import replace

from diegod.deploy.caller import Caller
from diegod.deploy.compose.compatibility.earlier_names import keep_earlier_names
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.compose.configs import secret_name
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files.model import ComposeModel, load_model
from diegod.specs.compose.files.parts import mapping
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.project import ComposeProject, convert_project


async def loaded_model(caller: Caller, options: ComposeOptions) -> ComposeModel:
    options = replace(options, cli=caller.cli)
    return await keep_earlier_names(caller, options, load_model(options, caller.environ))


def selected_project(model: ComposeModel, names: Collection[str] | None = None) -> ComposeProject:
    """Convert the project, and keep the named services. The default is the model's selection."""
    project = convert_project(model)
    wanted = model.selected if names is None else names
    others = {each.path for each in project.services if each.name not in wanted}
    if not others or project.log.of(Conversion.REFUSED):
        return project
    log = project.log.without(others)
    services = tuple(replace(each, log=log) for each in project.services if each.name in wanted)
    secrets = {
        secret_name(mapping(each.around.secrets.members[name]), name)
        for each in services
        for name in each.secrets
    }
    dependencies = {
        name: tuple(each for each in found if (each.lrp or each.task) in wanted)
        for name, found in project.dependencies.items()
    }
    return replace(
        project,
        log=log,
        services=services,
        unselected=tuple(each for each in project.services if each.name not in wanted),
        dependencies=dependencies,
        secrets={name: value for name, value in project.secrets.items() if name in secrets},
    )


def check_errors(log: ConversionReport, consequence: str) -> None:
    """Raises DeployError with every error of the project."""
    if errors := log.of(Conversion.REFUSED):
        raise DeployError(Reason.INVALID_REQUEST, consequence, [str(each) for each in errors])
